package rdb

import (
	"encoding/hex"
	"strings"
)

func unhex(s string) []byte {
	b, err := hex.DecodeString(strings.NewReplacer(" ", "", "\n", "", "\t", "", "|", "").Replace(s))
	if err != nil {
		panic(err)
	}
	return b
}
