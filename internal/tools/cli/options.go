package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"golang.org/x/term"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/tools/cmdline"
	"github.com/skeindb/skein/internal/tools/terminal"
)

// program is the name of a client that the tool can act as.
type program string

const (
	redisCLI  program = "redis-cli"
	valkeyCLI program = "valkey-cli"
)

func (p program) product() string {
	if p == valkeyCLI {
		return "Valkey"
	}
	return "Redis"
}

// options are the flags.
type options struct {
	emulates program // "" for skein cli

	login                   login
	host, port, socket, uri string
	tls                     client.TLS
	timeout                 float64
	resp2, askPass          bool
	noAuthWarning           bool
	cluster                 bool

	format                    format
	formatSet                 bool
	delimiter, replyDelimiter string
	showPushes                string

	repeat      int
	interval    float64
	stdinLast   bool
	stdinTag    string
	quotedInput bool
	stopOnError bool
	evalFile    string

	scan, bigKeys, memKeys, hotKeys bool
	pattern, quotedPattern          string
	count, memSamples               int
	stat, latency, latencyHistory   bool
	rdbFile, functionsFile          string
	pipe                            bool
	pipeTimeout                     int
}

// compatible reports whether the tool acts as redis-cli or valkey-cli.
func (o *options) compatible() bool { return o.emulates != "" }

// wholeCluster reports whether the modes that walk or load keys use every primary. Scripts for
// redis-cli loop over the nodes themselves, even if they pass -c.
func (o *options) wholeCluster() bool { return o.cluster && !o.compatible() }

func (o *options) define(fs *pflag.FlagSet) {
	fs.SortFlags = false
	fs.StringVarP(&o.host, "host", "h", "127.0.0.1", "`host` name or address of the server")
	fs.StringVarP(&o.port, "port", "p", "6379", "`port` of the server")
	fs.StringVarP(&o.socket, "socket", "s", "", "connect to the Unix socket at this `path`")
	fs.StringVarP(&o.uri, "uri", "u", "", "connect to this `URL`: redis[s]://[[user:]password@]host[:port][/db]")
	fs.Float64VarP(&o.timeout, "timeout", "t", 0, "give up connecting after this many `seconds`")
	cmdline.AuthFlags(fs, &o.login.user, &o.login.password)
	fs.BoolVar(&o.askPass, "askpass", false, "ask for the password")
	fs.IntVarP(&o.login.db, "db", "n", 0, "`number` of the database")
	fs.BoolVarP(&o.resp2, "resp2", "2", false, "use RESP2 (the default, except with --json)")
	fs.BoolVarP(&o.login.resp3, "resp3", "3", false, "use RESP3")
	fs.BoolVarP(&o.cluster, "follow", "c", !o.compatible(), "follow cluster redirects")
	cmdline.TLSFlags(fs, &o.tls)

	fs.IntVarP(&o.repeat, "repeat", "r", 1, "run the command this `number` of times; -1 means forever")
	fs.Float64VarP(&o.interval, "interval", "i", 0, "`seconds` between repeats, SCAN calls or samples; may be a fraction")
	fs.BoolVarP(&o.stdinLast, "stdin", "x", false, "read the last argument from standard input")
	fs.StringVarP(&o.stdinTag, "stdin-tag", "X", "", "replace the argument that equals `tag` with standard input")
	fs.BoolVar(&o.quotedInput, "quoted-input", false, `decode arguments as quoted strings, such as '"a\x00b"'`)
	fs.BoolVarP(&o.stopOnError, "stop-on-error", "e", false, "print an error reply to standard error and exit with code 1")
	fs.StringVar(&o.evalFile, "eval", "", "run the Lua script in this `file`; a comma separates keys from arguments")

	for _, f := range []struct {
		name   string
		format format
		usage  string
	}{
		{"raw", raw, "print values as they are (the default in a pipe)"},
		{"no-raw", pretty, "print values with types and quotes (the default on a terminal)"},
		{"csv", csv, "print replies as CSV"},
		{"json", json, "print replies as JSON"},
		{"quoted-json", quotedJSON, "print replies as JSON with only ASCII characters"},
	} {
		fs.VarPF(formatFlag{o, f.format}, f.name, "", f.usage).NoOptDefVal = "true"
	}
	fs.StringVarP(&o.delimiter, "delimiter", "d", "\n", "`text` between the elements of a raw reply")
	fs.StringVarP(&o.replyDelimiter, "reply-delimiter", "D", "\n", "`text` after each raw reply")
	fs.StringVar(&o.showPushes, "show-pushes", "", "print RESP3 push messages: `yes|no` (default: yes on a terminal)")

	fs.BoolVar(&o.scan, "scan", false, "list all keys")
	fs.BoolVar(&o.bigKeys, "bigkeys", false, "find the keys with the most elements")
	fs.BoolVar(&o.memKeys, "memkeys", false, "find the keys that use the most memory")
	fs.IntVar(&o.memSamples, "memkeys-samples", -1, "like --memkeys, sampling this `number` of elements of each key; 0 means all")
	fs.Lookup("memkeys-samples").DefValue = "0" // keeps the help from showing -1, which stands for "not set"
	fs.BoolVar(&o.hotKeys, "hotkeys", false, "find the most used keys; needs an LFU maxmemory-policy")
	fs.StringVar(&o.pattern, "pattern", "", "scan only the keys that match this `pattern`")
	fs.StringVar(&o.quotedPattern, "quoted-pattern", "", "like --pattern, with the `pattern` as a quoted string")
	fs.IntVar(&o.count, "count", 0, "`number` of keys to ask for in each SCAN call")
	fs.BoolVar(&o.stat, "stat", false, "print keys, memory, clients and requests every second")
	fs.BoolVar(&o.latency, "latency", false, "measure the round-trip time of PING, in milliseconds")
	fs.BoolVar(&o.latencyHistory, "latency-history", false, "like --latency, starting a new line every 15 seconds")
	fs.StringVar(&o.rdbFile, "rdb", "", "save a snapshot of this one server to `file`; - means standard output")
	fs.StringVar(&o.functionsFile, "functions-rdb", "", "like --rdb, with only the functions in the `file`")
	fs.BoolVar(&o.pipe, "pipe", false, "bulk-load the commands in standard input (RESP or lines)")
	fs.IntVar(&o.pipeTimeout, "pipe-timeout", 30, "let --pipe give up after this many `seconds` without a reply; 0 means never")

	fs.BoolVar(&o.noAuthWarning, "no-auth-warning", false, "do not warn about a password on the command line")
	fs.Bool("verbose", false, "")
	fs.Lookup("verbose").Hidden = true
	fs.Lookup("no-auth-warning").Hidden = !o.compatible() // skein cli never warns
	fs.Bool("help", false, "print this help")             // without -h, which is the host
}

// formatFlag is a flag that selects an output format. The last one wins.
type formatFlag struct {
	o      *options
	format format
}

func (f formatFlag) Type() string     { return "bool" }
func (f formatFlag) IsBoolFlag() bool { return true }
func (f formatFlag) String() string {
	return strconv.FormatBool(f.o.formatSet && f.o.format == f.format)
}

func (f formatFlag) Set(text string) error {
	on, err := strconv.ParseBool(text)
	if on {
		f.o.format, f.o.formatSet = f.format, true
	}
	return err
}

// configure checks the flags, and makes the session and the printer.
func (t *tool) configure(fs *pflag.FlagSet) error {
	switch {
	case cmdline.IsURL(t.host), t.evalFile == "" && strings.Contains(fs.Arg(0), "://"):
		return errors.New("give a URL with -u; -h takes only a host name or IP address")
	case t.resp2 && t.login.resp3:
		return errors.New("-2 and -3 cannot be used together")
	case t.stdinLast && t.stdinTag != "":
		return errors.New("-x and -X cannot be used together")
	case t.count < 0 || !(t.interval >= 0) || !(t.timeout >= 0) || t.pipeTimeout < 0:
		return errors.New("--count, -i, -t and --pipe-timeout cannot be negative")
	}
	if err := t.credentials(fs); err != nil {
		return err
	}
	if t.quotedPattern != "" {
		var err error
		if t.pattern, err = unquote(t.quotedPattern); err != nil {
			return err
		}
	}
	t.memKeys = t.memKeys || t.memSamples >= 0

	onTerminal := terminal.Is(t.out)
	if !t.formatSet && !onTerminal {
		t.format = raw
	}
	t.printer = printer{out: t.out, format: t.format, delimiter: t.delimiter, end: t.replyDelimiter, escape: onTerminal, compatible: t.compatible()}
	if (t.format == json || t.format == quotedJSON) && !t.resp2 {
		t.login.resp3 = true
	}

	dial, err := t.dialer()
	if err != nil {
		return err
	}
	t.session = &session{ctx: context.Background(), dial: dial, addr: net.JoinHostPort(strings.Trim(t.host, "[]"), t.port), state: t.login, follow: t.cluster}
	if t.socket != "" {
		t.addr = t.socket
	}
	if t.compatible() {
		t.onRefusal = t.report // redis-cli goes on after a failed AUTH, and health checks rely on it
	}
	if t.compatible() && fs.NArg() == 0 && t.evalFile == "" || !t.compatible() && t.format == pretty {
		t.onRedirect = func(slot, addr string) { t.printer.linef("-> Redirected to slot [%s] located at %s", slot, addr) }
	}
	if t.showPushes == "" && onTerminal || strings.HasPrefix(strings.ToLower(t.showPushes), "y") {
		t.onPush = t.printer.push
	}
	return nil
}

// credentials applies the environment, -u and --askpass.
func (t *tool) credentials(fs *pflag.FlagSet) error {
	if t.emulates == valkeyCLI && !fs.Changed("pass") {
		t.login.password = cmp.Or(os.Getenv("VALKEYCLI_AUTH"), t.login.password)
	}
	if t.uri != "" {
		if !cmdline.IsURL(t.uri) && !t.compatible() {
			t.uri = "redis://" + client.Addr(t.uri)
		}
		values, err := parseURL(t.uri)
		if err != nil {
			return err
		}
		for name, value := range values {
			if !fs.Changed(name) { // a flag overrides its part of the URL
				if err := fs.Set(name, value); err != nil {
					return err
				}
			}
		}
	}
	if t.compatible() && fs.Changed("pass") && !t.noAuthWarning {
		fmt.Fprintln(t.errOut, "Warning: Using a password with '-a' or '-u' option on the command line interface may not be safe.")
	}
	if !t.askPass {
		return nil
	}
	if !terminal.Is(t.in) {
		t.login.password = readLine(t.in)
		return nil
	}
	fmt.Fprint(t.errOut, "Please input password: ")
	password, err := term.ReadPassword(int(t.in.(*os.File).Fd()))
	fmt.Fprintln(t.errOut)
	t.login.password = string(password)
	return err
}

// parseURL returns the flags that a URL stands for. Errors do not repeat the URL, which may hold
// a password.
func parseURL(text string) (map[string]string, error) {
	flags := map[string]string{}
	scheme, rest, _ := strings.Cut(text, "://")
	switch strings.ToLower(scheme) {
	case "rediss", "valkeys":
		flags["tls"] = "true"
	case "redis", "valkey":
	default:
		return nil, errors.New("Invalid URI scheme")
	}
	if at := strings.LastIndexByte(rest, '@'); at >= 0 {
		user, password, hasUser := strings.Cut(rest[:at], ":")
		if !hasUser {
			user, password = "", user
		}
		var err1, err2 error
		flags["user"], err1 = url.PathUnescape(user)
		flags["pass"], err2 = url.PathUnescape(password)
		if err1 != nil || err2 != nil {
			return nil, errors.New("-u: the user or password has an invalid % escape; write % as %25")
		}
		rest = rest[at+1:]
	}
	rest, _, _ = strings.Cut(rest, "?")
	addr, db, _ := strings.Cut(rest, "/")
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		host = addr
	}
	for name, value := range map[string]string{"host": host, "port": port, "db": db} {
		if value != "" {
			flags[name] = value
		}
	}
	return flags, nil
}

// dialer returns the function that connects to an address, or to the path given with -s.
func (o *options) dialer() (client.DialFunc, error) {
	dial, err := o.tls.Dialer()
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context, addr string) (net.Conn, error) {
		if o.timeout > 0 {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, seconds(o.timeout))
			defer cancel()
		}
		if addr == o.socket {
			return new(net.Dialer).DialContext(ctx, "unix", addr)
		}
		return dial(ctx, addr)
	}, nil
}

func seconds(n float64) time.Duration { return time.Duration(n * float64(time.Second)) }
