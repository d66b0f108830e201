package admin

import "github.com/skeindb/skein/internal/base/config"

// withoutSecrets is the command.Shown of CONFIG SET.
func withoutSecrets(argv [][]byte) [][]byte {
	return append(argv[:2:2], config.Redact(argv[2:])...)
}
