package command

// Fieldsets is the lists of hash fields that a connection has prepared with HIMPORT. They last until RESET.
type Fieldsets struct {
	Named map[string]Fieldset
	Bytes int // of all
}

// Fieldset is one such list.
type Fieldset struct {
	Fields []PreparedField // by length, then by bytes, which is their order in Redis
	Bytes  int
}

// PreparedField is the name of a field, and the position of its value in HIMPORT SET.
type PreparedField struct {
	Name     []byte
	Position int
}
