package byslot

import (
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
)

// A source sends each dictionary of compressed values ahead of the first key that has it, so that the keys take the
// same memory at the target and its replicas:
//
//	CLUSTER SYNCSLOTS CAPA skein-dictionary bytes
//
// In a task the message is CONF instead of CAPA. Each is what earlier releases ignore there. Redis and Valkey get neither.
const dictionaryWord = "skein-dictionary"

// dictionaryMessage returns the message that carries dictionaries to the target, or "" if it takes none.
func (x *exporter) dictionaryMessage() string {
	switch {
	case x.valkey, x.channels != nil && x.channels.toRedis:
		return ""
	case x.task != nil:
		return "CONF"
	}
	return "CAPA"
}

// addDictionary adds the dictionary of a compressed value, unless it has been sent. The caller holds r.mu.
func (r *records) addDictionary(db int, o *store.Obj) {
	value := o.CompressedForm()
	if r.dictionaryMessage == "" || value == nil {
		return
	}
	field := r.dictionaries.Next(o.DB().Store().Strings, db, value)
	if field != nil {
		r.buf = resp.AppendCommandStrings(r.buf, "CLUSTER", "SYNCSLOTS", r.dictionaryMessage, dictionaryWord, string(field))
	}
}

// carriesDictionary reports whether the last argument of a CLUSTER SYNCSLOTS command is a dictionary.
func carriesDictionary(argv [][]byte) bool {
	return len(argv) == 5 && command.Word(argv[3], dictionaryWord)
}

// importDictionary takes a dictionary from a source, and passes it on to the replicas in the manner of tell.
func (m *Mover) importDictionary(argv [][]byte) {
	m.o.Engine.Store.ImportDictionary(argv[4])
	m.o.Repl.Append(resp.AppendCommand(nil, []byte("PING"), resp.AppendCommand(nil, argv...)))
}
