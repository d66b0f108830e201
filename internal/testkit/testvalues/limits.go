package testvalues

import (
	"math"
	"slices"
	"strconv"
)

// The inputs with which tests sweep an encoding. No list has a value twice.

// DenseLengths is the length up to which Lengths has no gaps.
const DenseLengths = 300

// Lengths returns every length up to DenseLengths, and those around each power of two up to 64 KiB. Encodings count
// their own headers, so the range reaches further below the power than above.
func Lengths() []int {
	return around(0, DenseLengths, 12, 2, 512, 1<<10, 2<<10, 4<<10, 8<<10, 16<<10, 32<<10, 64<<10)
}

// HugeLengths returns the lengths around 2 MiB, where a number in groups of 7 bits gets its fourth byte.
func HugeLengths() []int { return around(0, -1, 8, 1, 2<<20) }

// Counts returns every number of elements from 1 to 20, and those around the usual thresholds.
func Counts() []int { return around(1, 20, 1, 1, 32, 64, 100, 128, 256, 512, 1000, 1024) }

// HugeCounts returns the numbers of elements around the limits of 12 and 16 bits.
func HugeCounts() []int { return around(0, -1, 2, 1, 1<<12, 1<<16) }

func around(first, last, below, above int, limits ...int) (all []int) {
	for n := first; n <= last; n++ {
		all = append(all, n)
	}
	for _, limit := range limits {
		for n := limit - below; n <= limit+above; n++ {
			all = append(all, n)
		}
	}
	return all
}

// Integers returns the integers around each power of two, with both signs.
func Integers() (all []int64) {
	for power := range 64 {
		for d := int64(-1); d <= 1; d++ {
			all = append(all, 1<<power+d, -1<<power+d) // the last ones wrap around to the other end
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// Floats returns finite numbers: Integers, fractions of many lengths, and the ends of the range.
func Floats() []float64 {
	all := []float64{0.1, 1.0 / 3, -2.5, 1e-5, 1e-7, 1e15, 1e17, 1e21, 1e22, 123456.789, math.SmallestNonzeroFloat64, 0x1p-1022, math.MaxFloat64, -math.MaxFloat64}
	for _, n := range Integers() {
		all = append(all, float64(n))
	}
	for bit := 1; bit <= 52; bit++ {
		all = append(all, 1+math.Ldexp(1, -bit))
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// NumberTexts returns Integers and those around each power of ten as text, and texts that only look like an integer.
func NumberTexts() []string {
	all := []string{"-", "-0", "+5", "05", "-05", "00", "5.", "5.0", "5.50", "0.25", "1e2", "0x1f", " 5", "5 ", "5\x00", "nan", "inf",
		"9223372036854775808", "-9223372036854775809", "18446744073709551615", "18446744073709551616"}
	for _, n := range Integers() {
		all = append(all, strconv.FormatInt(n, 10))
	}
	for n := int64(10); n <= 1e18 && n > 0; n *= 10 {
		all = append(all, strconv.FormatInt(n-1, 10), strconv.FormatInt(n, 10), strconv.FormatInt(-n, 10))
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// Letters returns n lower-case letters. They differ for each n, and never repeat a letter at once, so a value that
// is read at a wrong offset shows.
func Letters(n int) string {
	b := make([]byte, n)
	for i := range b {
		b[i] = 'a' + byte((n+i+i/26*3)%26)
	}
	return string(b)
}

// Elements returns Letters of each of Lengths, and then NumberTexts.
func Elements() (all []string) {
	for _, n := range Lengths() {
		all = append(all, Letters(n))
	}
	return append(all, NumberTexts()...)
}
