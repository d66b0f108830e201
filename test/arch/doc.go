// Package arch checks that Skein computes the same numbers on arm64 as on amd64. `make arm64` runs it,
// with the binary for arm64 in SKEIN_ARM64.
package arch
