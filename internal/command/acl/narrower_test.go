package acl

import "testing"

func TestNarrower(t *testing.T) {
	a := with(t, "requirepass", "")
	rules := func(text string) string {
		u, err := a.parseRules("", text)
		if err != nil {
			t.Fatal(err)
		}
		return u.rules()
	}
	for _, tt := range [][3]string{ // kept, other, and the result
		{"on >a", "off >a", "off >a"},
		{"off >a", "on nopass", "off >a"},
		{"on nopass", "on >a", "on >a"},
		{"on >a >b", "on >b >c", "on >b"},
		{"on >a +@all", "on >b +get", "on >a +get"},
		{"+@all -get", "+@all -set", "+@all -get"},
		{"+select|1", "+select|2", "+select|1"},
		{"~shop:*", "%R~shop:cart:*", "%R~shop:cart:*"},
		{"%R~shop:*", "~shop:1", "%R~shop:*"},
		{"~shop:*", "~sho*", "~shop:*"},
		{"&a", "&*", "&a"},
		{"db=1", "alldbs", "db=1"},
		{"~a +get", "(~b +get)", "~a +get"},
		{"~a +get (~b +set)", "~b +set", "~b +set"},
	} {
		if got := a.Narrower(rules(tt[0]), rules(tt[1])); got != rules(tt[2]) {
			t.Errorf("Narrower(%q, %q) = %q, want %q", tt[0], tt[1], got, tt[2])
		}
	}
}
