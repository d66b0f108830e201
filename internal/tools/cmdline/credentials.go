package cmdline

import (
	"strconv"
	"strings"
)

// redact hides the logins of URLs and addresses among args in a message.
func redact(message string, args []string) string {
	for _, arg := range args {
		at := strings.LastIndexByte(arg, '@')
		if at < 0 || !strings.Contains(arg[:at], ":") {
			continue
		}
		_, login, isURL := strings.Cut(arg[:at], "://")
		if !isURL {
			_, login, _ = strings.Cut(arg[:at], ":")
		}
		if login == "" {
			continue
		}
		quoted := strconv.Quote(login)
		message = strings.NewReplacer(login+"@", "xxxxx@", quoted[1:len(quoted)-1]+"@", "xxxxx@").Replace(message)
	}
	return message
}
