package routes

import (
	"strconv"
	"testing"

	"github.com/skeindb/skein/internal/testkit/testvalues"
	"github.com/skeindb/skein/test/proc"
)

// An index has its own copy of keys, terms and sortable values, and is built again at each load.
func TestIndexFindsValuesOfEverySize(t *testing.T) {
	t.Parallel()
	inRounds(t, 0, func(r *round) {
		var c catalog
		floats := testvalues.Floats()
		for i, n := range testvalues.Lengths() {
			if n == 0 {
				continue
			}
			c.label = strconv.Itoa(n) + " bytes"
			word, number := "q"+testvalues.Letters(n)[1:], float(float64(n)+1000.25)
			if i <= len(floats) {
				number = float(floats[i-1])
			}
			k, a, _ := c.addAt("doc:"+word, "document", 0)
			a.write("HSET", k, "tag", word, "text", word, "number", number)
			a.read(exactly, list("1", k, "text", word), "FT.SEARCH", "docs", "@tag:{"+word+"}", "SORTBY", "text", "RETURN", "1", "text")
			a.read(exactly, list("1", k), "FT.SEARCH", "docs", "@text:"+word, "VERBATIM", "NOCONTENT")
			a.read(exactly, list("1", k), "FT.SEARCH", "docs", "@number:["+number+" "+number+"]", "NOCONTENT")
		}

		s := r.skein()
		s.Must("FT.CREATE", "docs", "STOPWORDS", 0, "SCHEMA", "tag", "TAG", "text", "TEXT", "SORTABLE", "number", "NUMERIC")
		s.write(c.values, created)
		s.check("the first commands", c.values, created)
		s.loadFileOf(s)
		s.awaitIndex("docs")
		s.check("a restart", c.values, created)
	})
}

func (s server) awaitIndex(name string) {
	proc.Wait(s.r.t, proc.ToolPatience, "the index", func() string {
		if info := s.must([][]string{{"FT.INFO", name}})[0]; info.Field("indexing").Text() != "0" {
			return info.String()
		}
		return ""
	})
}
