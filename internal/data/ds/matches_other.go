//go:build !amd64

package ds

func matches(b *bucket, place uint64) uint8 { return plainMatches(b, place) }
