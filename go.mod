module github.com/skeindb/skein

go 1.26.0

require (
	filippo.io/age v1.4.0
	github.com/klauspost/compress v1.21.0
	github.com/reeflective/readline v1.3.0
	github.com/rhnvrm/simples3 v0.11.1
	github.com/spf13/cobra v1.10.2
	github.com/spf13/pflag v1.1.0
	github.com/zeebo/xxh3 v1.2.1
	golang.org/x/sys v0.51.0
	golang.org/x/term v0.49.0
)

require (
	filippo.io/hpke v0.4.0 // indirect
	github.com/inconshreveable/mousetrap v1.1.0 // indirect
	github.com/rivo/uniseg v0.4.7 // indirect
	golang.org/x/crypto v0.62.0 // indirect
)
