package rdb

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/skeindb/skein/internal/data/store"
)

// CheckReport is what Check found in a file.
type CheckReport struct {
	Keys, Expires, AlreadyExpired int
	Functions                     int
	ByType                        map[string]int // keys, by the name of their type
	Modules                       map[string]int // values, by type of module
	ModuleAux                     map[string]int // data outside the keys, by type of module
}

// Check reads a whole RDB, with every value, and writes a report to out as it goes. Each
// line has the offset that it is about. Check returns the error that ended it.
func Check(src io.Reader, types *store.Types, name string, nowMs int64, out io.Writer) (rep CheckReport, err error) {
	return CheckReader(NewReader(src), types, name, nowMs, out)
}

// CheckReader is Check for a new Reader, from which the caller can then learn where
// reading ended.
func CheckReader(r *Reader, types *store.Types, name string, nowMs int64, out io.Writer) (rep CheckReport, err error) {
	say := func(format string, args ...any) {
		fmt.Fprintf(out, "[offset %d] %s\n", r.Offset(), fmt.Sprintf(format, args...))
	}
	r.s.types = types
	say("Checking RDB file %s", name)
	var key []byte
	for {
		event, err := r.Next()
		if err == nil && event == EventKey {
			k := r.Key()
			key = append(key[:0], k.Name...)
			rep.Keys++
			if k.ExpireAtMs != 0 {
				rep.Expires++
				if k.ExpireAtMs <= nowMs {
					rep.AlreadyExpired++
				}
			}
			v := r.Value()
			if codec := v.codec(types); codec != nil {
				count(&rep.ByType, codec.Info().Name)
				codec.Check(v)
				v.finish()
			} else {
				count(&rep.ByType, "module")
				if v.skip(); v.Err() == nil {
					count(&rep.Modules, moduleName(v.module))
				}
			}
			err = v.Err()
		}
		if err != nil {
			fmt.Fprintln(out, "--- RDB ERROR DETECTED ---")
			say("%v", errors.Unwrap(err))
			fmt.Fprintf(out, "[additional info] While reading: %s\n", r.What())
			if rep.Keys > 0 {
				fmt.Fprintf(out, "[additional info] Last key: %q\n", clip(key))
			}
			rep.print(out, types)
			return rep, err
		}
		switch event {
		case EventAux:
			name, value := r.Aux()
			if string(name) == IndexesAux || string(name) == dictionaryAux {
				value = fmt.Appendf(nil, "(%d bytes)", len(value))
			}
			say("AUX FIELD %s = '%s'", name, value)
		case EventDB:
			say("Selecting DB ID %d", r.DB())
		case EventModuleAux:
			if !r.ModuleEmpty() {
				count(&rep.ModuleAux, r.Module())
			}
		case EventFunction:
			rep.Functions++
		case EventEnd:
			switch {
			case r.Checked():
				say("Checksum OK")
			case r.Version() >= trailerVersion:
				say("RDB file was saved with checksum disabled: no check performed")
			}
			if n := len(r.Buffered()); n > 0 {
				say("Bytes follow the end of the RDB")
			}
			say("\\o/ RDB looks OK! \\o/")
			rep.print(out, types)
			return rep, nil
		}
	}
}

func count(m *map[string]int, name string) {
	if *m == nil {
		*m = make(map[string]int)
	}
	(*m)[name]++
}

func (rep *CheckReport) print(out io.Writer, types *store.Types) {
	fmt.Fprintf(out, "[info] %d keys read\n", rep.Keys)
	fmt.Fprintf(out, "[info] %d expires\n", rep.Expires)
	fmt.Fprintf(out, "[info] %d already expired\n", rep.AlreadyExpired)
	ofType := func(name string) {
		if n := rep.ByType[name]; n > 0 {
			fmt.Fprintf(out, "[info] %d of type %s\n", n, name)
		}
	}
	for t := range types.All {
		ofType(t.Name)
	}
	ofType("module")
	for _, name := range slices.Sorted(maps.Keys(rep.Modules)) {
		fmt.Fprintf(out, "[info] %d values of module type %s: %s\n", rep.Modules[name], name, withoutModule)
	}
	for _, name := range slices.Sorted(maps.Keys(rep.ModuleAux)) {
		fmt.Fprintf(out, "[info] %d auxiliary records of module type %s: %s\n", rep.ModuleAux[name], name, withoutModule)
	}
	if rep.Functions > 0 {
		fmt.Fprintf(out, "[info] %d function libraries\n", rep.Functions)
	}
}

const withoutModule = "a server without the module refuses the file; Skein loads it only with rdb-module-data skip"

// CheckMain implements the command "skein check-rdb <file>". It prints a report and
// returns the exit code, 0 for a sound file. open opens the file.
func CheckMain(args []string, types *store.Types, out io.Writer, open func(path string) (io.ReadCloser, error)) int {
	if len(args) != 1 {
		fmt.Fprintln(out, "Usage: skein check-rdb <rdb-file-name>")
		return 1
	}
	f, err := open(args[0])
	if err != nil {
		fmt.Fprintf(out, "Cannot open file: %v\n", err)
		return 1
	}
	defer f.Close()
	if _, err := Check(f, types, args[0], time.Now().UnixMilli(), out); err != nil {
		return 1
	}
	return 0
}
