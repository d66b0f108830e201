module github.com/skeindb/skein

go 1.26.0

require (
	filippo.io/age v1.2.1
	github.com/klauspost/compress v1.20.5
	github.com/reeflective/readline v1.3.0
	github.com/rhnvrm/simples3 v0.11.1
	github.com/spf13/cobra v1.9.1
	github.com/spf13/pflag v1.0.6
	github.com/zeebo/xxh3 v1.0.2
	golang.org/x/sys v0.45.0
	golang.org/x/term v0.40.0
)

require (
	github.com/inconshreveable/mousetrap v1.1.0 // indirect
	github.com/klauspost/cpuid/v2 v2.0.9 // indirect
	github.com/rivo/uniseg v0.4.7 // indirect
	golang.org/x/crypto v0.24.0 // indirect
)
