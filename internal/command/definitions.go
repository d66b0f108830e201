package command

// The kinds of definitions, as the catalog of a cluster calls them.
const (
	UserKind     = "user"
	SettingKind  = "setting"
	FunctionKind = "function"
	IndexKind    = "index"
	DatabaseKind = "database"
)

// Definitions is how commands report to that catalog (package definitions).
type Definitions interface {
	// Run runs a command that may call Changed.
	Run(c *Ctx, run func(*Ctx))
	// Changed says that a command has set or deleted a definition. It returns at once.
	Changed(c *Ctx, kind, name, text string, gone bool)
	// Rewritten says that the node's configuration now has the present definitions of a kind.
	Rewritten(c *Ctx, kind string)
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

// Rewritten calls Definitions.Rewritten in a cluster.
func (c *Ctx) Rewritten(kind string) {
	if c.Env.Definitions != nil {
		c.Env.Definitions.Rewritten(c, kind)
	}
}
