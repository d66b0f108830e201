package cmdline

import (
	"errors"
	"strconv"
	"strings"
)

// CheckAddrs returns an error if an address is a URL or has a login. Addresses appear in
// messages, so a password must not get further than this check.
func CheckAddrs(addrs ...string) error {
	for _, addr := range addrs {
		if strings.Contains(addr, "://") || strings.Contains(addr, "@") {
			return errors.New("an address must be HOST:PORT, not a URL; give the login with --user and --pass or REDISCLI_AUTH, and TLS with --tls")
		}
	}
	return nil
}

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
