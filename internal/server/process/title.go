package process

import (
	"fmt"
	"strings"

	"github.com/skeindb/skein/internal/base/config"
)

// title returns what `ps` shows for the process: proc-title-template with its variables
// filled in. program is the name that the program was called by.
func title(c *config.Config, program string) string {
	mode, addr := "", c.UnixSocket.Get()
	if c.ClusterEnabled.Get() {
		mode = "[cluster]"
	}
	port := c.Port.Get()
	if port == 0 {
		port = c.TLSPort.Get()
	}
	if port != 0 {
		bind := "*"
		if list := c.Bind.Get(); len(list) > 0 {
			bind = strings.TrimPrefix(list[0], "-")
		}
		addr = fmt.Sprintf("%s:%d", bind, port)
	}
	return strings.Trim(strings.NewReplacer("{title}", program, "{listen-addr}", addr, "{server-mode}", mode, "{port}", fmt.Sprint(c.Port.Get()),
		"{tls-port}", fmt.Sprint(c.TLSPort.Get()), "{unixsocket}", c.UnixSocket.Get(), "{config-file}", c.File).Replace(c.ProcTitleTemplate.Get()), " ")
}

// FollowTitle sets the title and keeps it up to date, if configured and if the system
// supports it. It overwrites the memory of os.Args: the caller must have copied any parts of them
// that it keeps.
func FollowTitle(c *config.Config, program string) {
	area := titleArea()
	if !c.SetProcTitle.Get() || len(area) == 0 {
		return
	}
	show := func([]config.Change) error {
		text := title(c, program)
		clear(area[copy(area[:len(area)-1], text):])
		return nil
	}
	show(nil)
	c.OnChanges(show, "proc-title-template", "port", "tls-port", "bind")
}
