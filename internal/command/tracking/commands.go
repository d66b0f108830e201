package tracking

import (
	"slices"
	"strings"

	"github.com/skeindb/skein/internal/command"
)

const (
	errPrefixExisting = "ERR Prefix '%a' overlaps with an existing prefix '%b'. Prefixes for a single client must not overlap."
	errPrefixProvided = "ERR Prefix '%a' overlaps with another provided prefix '%b'. Prefixes for a single client must not overlap."
	errCachingMode    = "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled"
)

// Tracking runs CLIENT TRACKING.
func Tracking(c *command.Ctx, s *Client) {
	o := &options{}
	refuse := func(text string) { c.Error("ERR " + text) }
	a := c.ArgsFrom(3)
	for a.More() {
		switch {
		case a.Left() > 1 && a.Is("redirect"):
			if o.redirect != 0 {
				refuse("A client can only redirect to a single other client")
				return
			}
			id := a.Int()
			if !a.Done() {
				return
			}
			if !s.mayRedirectTo(id) {
				refuse("The client ID you want redirect to does not exist")
				return
			}
			o.redirect = id
		case a.Is("bcast"):
			o.bcast = true
		case a.Is("optin"):
			o.optin = true
		case a.Is("optout"):
			o.optout = true
		case a.Is("noloop"):
			o.noloop = true
		case a.Left() > 1 && a.Is("prefix"):
			o.prefixes = append(o.prefixes, string(a.Next()))
		default:
			a.Syntax()
		}
	}
	if !a.Done() {
		return
	}
	on, ok := c.OnOff(c.Arg(2))
	if !ok {
		return
	}
	if !on {
		s.Stop()
		c.OK()
		return
	}
	old := s.options.Load()
	switch {
	case !o.bcast && len(o.prefixes) > 0:
		refuse("PREFIX option requires BCAST mode to be enabled")
		return
	case old != nil && old.bcast != o.bcast:
		refuse("You can't switch BCAST mode on/off before disabling tracking for this client, and then re-enabling it with a different mode.")
		return
	case o.bcast && (o.optin || o.optout):
		refuse("OPTIN and OPTOUT are not compatible with BCAST")
		return
	case o.optin && o.optout:
		refuse("You can't specify both OPTIN mode and OPTOUT mode")
		return
	case old != nil && (o.optin && old.optout || o.optout && old.optin):
		refuse("You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, and then re-enabling it with a different mode.")
		return
	}
	if text := overlap(old, o.prefixes); text != "" {
		c.Error(text)
		return
	}
	slices.Sort(o.prefixes)
	if o.bcast && len(o.prefixes) == 0 && (old == nil || !slices.Contains(old.prefixes, "")) {
		o.prefixes = []string{""} // all keys
	}
	s.start(o)
	c.OK()
}

// overlap returns the error about the first two prefixes of which one begins with the
// other, "" if there are none.
func overlap(old *options, prefixes []string) string {
	text := func(format, a, b string) string {
		return strings.NewReplacer("%a", a, "%b", b).Replace(format)
	}
	clash := func(a, b string) bool { return strings.HasPrefix(a, b) || strings.HasPrefix(b, a) }
	if !anyOverlap(old, prefixes) {
		return ""
	}
	for i, p := range prefixes {
		if old != nil {
			for _, q := range old.prefixes {
				if clash(p, q) {
					return text(errPrefixExisting, p, q)
				}
			}
		}
		for _, q := range prefixes[i+1:] {
			if clash(p, q) {
				return text(errPrefixProvided, p, q)
			}
		}
	}
	return ""
}

// anyOverlap reports whether overlap would find an error. In a sorted list, all that begins
// with a prefix directly follows it.
func anyOverlap(old *options, prefixes []string) bool {
	sorted := slices.Sorted(slices.Values(prefixes))
	for i, p := range sorted {
		if i > 0 && strings.HasPrefix(p, sorted[i-1]) {
			return true
		}
		if old == nil {
			continue
		}
		at, _ := slices.BinarySearch(old.prefixes, p)
		if at < len(old.prefixes) && strings.HasPrefix(old.prefixes[at], p) || at > 0 && strings.HasPrefix(p, old.prefixes[at-1]) {
			return true
		}
	}
	return false
}

// Caching runs CLIENT CACHING.
func Caching(c *command.Ctx, s *Client) {
	o := s.options.Load()
	switch {
	case o == nil || !o.optin && !o.optout:
		c.Error(errCachingMode)
	case command.Word(c.Arg(2), "yes") && !o.optin:
		c.Error("ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.")
	case command.Word(c.Arg(2), "no") && !o.optout:
		c.Error("ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.")
	case command.Word(c.Arg(2), "yes"), command.Word(c.Arg(2), "no"):
		s.caching = true
		c.OK()
	default:
		c.Error(command.ErrSyntax)
	}
}

// GetRedir runs CLIENT GETREDIR.
func GetRedir(c *command.Ctx, s *Client) {
	if o := s.options.Load(); o != nil {
		c.Int(o.redirect)
	} else {
		c.Int(-1)
	}
}

// Info runs CLIENT TRACKINGINFO.
func Info(c *command.Ctx, s *Client) {
	o := s.options.Load()
	flags, redirect := []string{"off"}, int64(-1)
	if o != nil {
		redirect = o.redirect
		flags[0] = "on"
		for _, f := range []struct {
			on   bool
			name string
		}{{o.bcast, "bcast"}, {o.optin, "optin"}, {o.optin && s.caching, "caching-yes"},
			{o.optout, "optout"}, {o.optout && s.caching, "caching-no"},
			{o.noloop, "noloop"}, {s.broken.Load(), "broken_redirect"}} {
			if f.on {
				flags = append(flags, f.name)
			}
		}
	} else {
		o = &options{}
	}
	c.Map(3)
	c.BulkString("flags")
	c.Set(len(flags))
	for _, f := range flags {
		c.BulkString(f)
	}
	c.BulkString("redirect")
	c.Int(redirect)
	c.BulkString("prefixes")
	c.Array(len(o.prefixes))
	for _, p := range o.prefixes {
		c.BulkString(p)
	}
}
