package arch

import (
	"debug/elf"
	"debug/gosym"
	"encoding/binary"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/skeindb/skein/"

var (
	// exactCode computes what is stored, replicated or compared. The rest has only statistics and pacing.
	exactCode = regexp.MustCompile(`^internal/(types|search|data/(ds|rdb)|base/(libm|lua|lualib|resp)|command/function)/|^internal/command/[^/]*$`)
	// inexactMath are the functions of package math whose last digits depend on the processor.
	inexactMath = regexp.MustCompile(`\bmath\.(Pow|Exp(2|m1)?|Log(2|10|1p)?|(Sin|Cos|Tan|Asin|Acos|Atan)h?|Atan2|Sincos|Cbrt|Hypot|Erfc?|Gamma|Lgamma)\b`)
)

func arm64Binary(t *testing.T) string {
	path := os.Getenv("SKEIN_ARM64")
	if path == "" {
		t.Skip("make arm64 runs this test")
	}
	return path
}

// Method: find FMADD, FMSUB, FNMADD and FNMSUB in the binary, and the lines that they were compiled from.
func TestExactCodeHasNoFusedInstructions(t *testing.T) {
	code, start, table := readBinary(t, arm64Binary(t))
	sources := map[string][]string{}
	for file := range table.Files {
		if path, ours := strings.CutPrefix(file, module); ours && exactCode.MatchString(path) {
			text, err := os.ReadFile("../../" + path)
			if err != nil {
				t.Fatal(err)
			}
			sources[file] = strings.Split(string(text), "\n")
			if call := inexactMath.Find(text); call != nil && !strings.Contains(path, "/libm/") { // that one uses them for infinities and zeros
				t.Errorf("%s uses %s; use package libm", path, call)
			}
		}
	}

	intended, fused := 0, map[string]string{}
	for at := 0; at+4 <= len(code); at += 4 {
		if binary.LittleEndian.Uint32(code[at:])>>24 != 0x1f {
			continue
		}
		switch file, line, _ := table.PCToLine(start + uint64(at)); {
		case sources[file] == nil:
		case strings.Contains(sources[file][line-1], "math.FMA("):
			intended++
		default:
			fused[fmt.Sprint(file[len(module):], ":", line)] = strings.TrimSpace(sources[file][line-1])
		}
	}

	for _, place := range slices.Sorted(maps.Keys(fused)) {
		t.Errorf("%s needs float64() or float32() around a product: %s", place, fused[place])
	}
	if intended == 0 {
		t.Error("not even the calls of math.FMA were found; is this a binary for arm64, built with -trimpath?")
	}
}

// readBinary returns the machine code of a program, its address, and its table of lines.
func readBinary(t *testing.T, path string) (code []byte, start uint64, table *gosym.Table) {
	f, err := elf.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	section := func(name string) []byte {
		data, err := f.Section(name).Data()
		if err != nil {
			t.Fatal(err)
		}
		return data
	}

	start = f.Section(".text").Addr
	table, err = gosym.NewTable(nil, gosym.NewLineTable(section(".gopclntab"), start))
	if err != nil {
		t.Fatal(err)
	}
	return section(".text"), start, table
}
