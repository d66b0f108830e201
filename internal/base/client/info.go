package client

import (
	"strconv"
	"strings"
)

// Fields returns the "name:value" lines of INFO or CLUSTER INFO.
func Fields(text string) map[string]string {
	m := map[string]string{}
	for line := range strings.Lines(text) {
		if name, value, ok := strings.Cut(strings.TrimRight(line, "\r\n"), ":"); ok {
			m[name] = value
		}
	}
	return m
}

// Number returns a field as an integer, or 0.
func Number(info map[string]string, field string) int64 {
	n, _ := strconv.ParseInt(info[field], 10, 64)
	return n
}

// Pairs reads the value of an INFO field of the form "a=1,b=2".
func Pairs(value string) map[string]string {
	m := map[string]string{}
	for pair := range strings.SplitSeq(value, ",") {
		name, value, _ := strings.Cut(pair, "=")
		m[name] = value
	}
	return m
}

// Keyspace returns one number of each database that has keys, such as "keys" or "expires", from
// the fields of INFO.
func Keyspace(info map[string]string, what string) map[int]int64 {
	counts := map[int]int64{}
	for name, value := range info {
		number, ok := strings.CutPrefix(name, "db")
		db, err := strconv.Atoi(number)
		if !ok || err != nil {
			continue
		}
		if text, ok := Pairs(value)[what]; ok {
			counts[db], _ = strconv.ParseInt(text, 10, 64)
		}
	}
	return counts
}

// KeyspaceTotal returns the sum of such a number over all databases.
func KeyspaceTotal(info map[string]string, what string) (total int64) {
	for _, n := range Keyspace(info, what) {
		total += n
	}
	return total
}
