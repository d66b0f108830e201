package main

// newOperations are the commands of Redis 8.2 to 8.8. Each row may read what an earlier one has written.
var newOperations = []operation{
	{"DIGEST", 16, 50, 1000, "DIGEST small:R"},
	{"SET IFNE", 16, 50, 1000, "SET small:R V IFNE other"},
	{"DELEX IFNE", 16, 50, 250, "DELEX gone:R IFNE other"},
	{"INCREX", 16, 50, 1000, "INCREX counter:R BYINT 1 UBOUND 1000000 EX 100000"},
	{"BITOP DIFF of 100 kB", 16, 50, 25, "BITOP DIFF bits 100k 100k"},
	{"ZUNION COUNT, 2 of 100", 16, 50, 50, "ZUNION 2 ints1 ints2 AGGREGATE COUNT"},
	{"XADD IDMP", 16, 50, 500, "XADD stream IDMP producer R * field V"},
	{"XADD IDMPAUTO", 16, 50, 500, "XADD stream IDMPAUTO producer * field R"},
	{"XDELEX", 16, 50, 250, "XDELEX pending DELREF IDS 1 R"},
	{"XACKDEL", 16, 50, 250, "XACKDEL pending g ACKED IDS 1 R"},
	{"XNACK", 16, 50, 500, "XNACK pending g FAIL IDS 1 R"},
	{"XREADGROUP CLAIM", 16, 50, 500, "XREADGROUP GROUP g d COUNT 1 CLAIM 0 STREAMS pending >"},
	{"ARSET", 16, 50, 1000, "ARSET array R V"},
	{"ARGET", 16, 50, 1000, "ARGET array R"},
	{"ARGETRANGE of 100", 16, 50, 100, "ARGETRANGE array 1000 1099"},
	{"ARSCAN of 100", 16, 50, 100, "ARSCAN array 1000 1099"},
	{"ARGREP in 100", 16, 50, 100, "ARGREP array 1000 1099 MATCH absent"},
	{"ARDEL", 16, 50, 100, "ARDEL array R"},
	{"ARINSERT", 16, 50, 1000, "ARINSERT log V"},
	{"ARRING", 16, 50, 1000, "ARRING ring 1000 12345"},
	{"ARLASTITEMS of 10", 16, 50, 500, "ARLASTITEMS ring 10"},
	{"AROP SUM of 100 integers", 16, 50, 250, "AROP ring 0 99 SUM"},
	{"ARRING of fractions", 16, 50, 250, "ARRING fractions 100 21.37"},
	{"AROP SUM of 100 fractions", 16, 50, 50, "AROP fractions 0 99 SUM"},
}

// fillPending creates the stream "pending", in which all entries are pending for the group g.
func (s filled) fillPending() {
	s.Fill(func(send func(...string)) {
		send("DEL", "pending")
		for i := range s.members {
			send("XADD", "pending", itoa(i+1), "field", "value")
		}
		send("XGROUP", "CREATE", "pending", "g", "0")
		send("XREADGROUP", "GROUP", "g", "c", "STREAMS", "pending", ">")
	})
}
