package command

// The kinds of definitions, as the catalog of a cluster calls them.
const (
	UserKind     = "user"
	SettingKind  = "setting"
	FunctionKind = "function"
	IndexKind    = "index"
	DatabaseKind = "database"

	// PasswordsKind reports a change of the default user that concerns only its passwords.
	PasswordsKind = "passwords"
)

// Definitions is how commands report to that catalog (package definitions).
type Definitions interface {
	// Run runs a command that may call Changed.
	Run(c *Ctx, run func(*Ctx))
	// Changed says that a command has set or deleted a definition. It returns at once.
	Changed(c *Ctx, kind, name, text string, gone bool)
	// WriteFiles calls write, which changes the node's configuration file or ACL file, and returns its error.
	WriteFiles(c *Ctx, write func() error) error
	// Loaded says that the node has replaced its definitions of a kind by those in its files.
	Loaded(c *Ctx, kind string)
}

// Defining returns Spec.Run for a command that calls Ctx.Defined.
func Defining(run func(*Ctx)) func(*Ctx) {
	return func(c *Ctx) {
		if c.Env.Definitions == nil {
			run(c)
		} else {
			c.Env.Definitions.Run(c, run)
		}
	}
}

// Defined calls Definitions.Changed in a cluster. c is nil if no command has made the change.
func (c *Ctx) Defined(kind, name, text string, gone bool) {
	if c != nil && c.Env.Definitions != nil {
		c.Env.Definitions.Changed(c, kind, name, text, gone)
	}
}

// WriteFiles calls write, in a cluster through Definitions.WriteFiles.
func (c *Ctx) WriteFiles(write func() error) error {
	if c.Env.Definitions == nil {
		return write()
	}
	return c.Env.Definitions.WriteFiles(c, write)
}

// Loaded calls Definitions.Loaded in a cluster.
func (c *Ctx) Loaded(kind string) {
	if c.Env.Definitions != nil {
		c.Env.Definitions.Loaded(c, kind)
	}
}
