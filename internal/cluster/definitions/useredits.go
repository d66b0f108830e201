package definitions

import "slices"

// A command on a user may come between an edit of the files and the restart of the last node. A node that has yet to
// read the edit keeps its passwords for the next start (userLines). One that has read it does not take the old passwords
// back from the entry (readPasswords). Users are the kind with a Split. The caller of these functions holds Catalog.mu.

// userLines is what this process knows of the lines of a user who is, or was, in its files.
type userLines struct {
	parted  Lines        // when they were last read, or a command was compared with them
	inForce passwords    // at that time
	unread  passwordEdit // takes effect at the next start; a choice stores it
}

// readPasswords is the part of the history that is about a user's passwords.
type readPasswords struct {
	inFiles passwords // when they were last read or written
	edit    passwordEdit
}

// parted returns fingerprints that tell an edit of any user's passwords from one of its rules.
func (k *Kind) parted(name string, files Configured) Lines {
	if k.splits(name) || files.Lines.present() == 0 {
		return files.Lines
	}
	return Lines{MainLines: Sum(k.Split.WithPasswords(files.Value, Value{}).Text), PasswordWords: Sum(string(k.passwordsOf(files.Value)))}
}

// unreadParts returns the parts of Kind.parted that were edited. A template that has come back is no edit.
func (c *Catalog) unreadParts(k *Kind, name string, files Configured) parts {
	at := key{k.Name, name}
	outdated := c.history.outdatedParts(at, files.Lines)
	if outdated != 0 && !k.splits(name) {
		return 0
	}
	return c.users[at].parted.diff(k.parted(name, files)) &^ outdated
}

// afterCommand compares a command, which has given the user the value v, with the edits that the node has not read.
// It returns what they will do at the next start, and whether the command has overridden a part of them.
func (c *Catalog) afterCommand(k *Kind, name string, v Value, superseded parts, cmd mention) (_ passwordEdit, overrides bool) {
	at, files := key{k.Name, name}, c.onDisk(k, name)
	read := c.history.passwords[at]
	c.history.setPasswords(at, readPasswords{read.inFiles, k.leftOf(name, read.edit, cmd, v)})

	u, listed := c.users[at]
	if !listed && files.Gone {
		return passwordEdit{}, false
	}
	last, chosen := c.choices[at]
	if chosen {
		u.inForce = k.passwordsOf(last.Value)
	}

	parted, now := k.parted(name, files), k.passwordsOf(v)
	changed := c.unreadParts(k, name, files) & superseded
	if edited := changed & passwordParts & parted.present(); edited != 0 {
		wanted := k.passwordsOf(k.edited(name, v, files, edited))
		u.unread = passwordEdit{u.unread.removed.plus(u.inForce).without(wanted.has), wanted}

		if last.unreadable || (!listed && !chosen && now.without(cmd.names) != "") {
			cmd = mention{} // an earlier command, which was not compared with the files, may have followed the edit
		}
	}

	wanted := u.unread
	u.unread = k.leftOf(name, wanted, cmd, v)
	next := k.passwordsOf(k.withEdit(v, u.unread, files))
	withdrawsListed := wanted != passwordEdit{} && slices.ContainsFunc(u.inForce.without(now.has).words(), k.passwordsOf(files.Value).has)
	dropsAdded, keepsRemoved := wanted.added.without(next.has) != "", slices.ContainsFunc(next.words(), wanted.removed.has)
	overrides = withdrawsListed || dropsAdded || keepsRemoved || (changed.has(MainLines) && !k.sameRules(v, files.Value))

	u.parted, u.inForce = u.parted.with(superseded, parted), now
	c.users[at] = u
	return u.unread, overrides
}

func (k *Kind) sameRules(a, b Value) bool {
	return a.Gone == b.Gone && (a.Gone || k.same(k.Split.WithPasswords(a, Value{}), k.Split.WithPasswords(b, Value{})))
}

func (c *Catalog) warnOfOverride(k *Kind, name string) {
	c.o.Log.Warn("A command has overridden an edit of this node's files that it had not read yet. See skein cluster settings", "kind", k.Name, "name", name)
}

// withReadEdit returns the value v of an entry, after the edit that this node has read and the entry's maker has not.
func (c *Catalog) withReadEdit(k *Kind, name string, v Value, cmd mention) Value {
	read := c.history.passwords[key{k.Name, name}].edit
	edit := k.leftOf(name, read, cmd, v)
	if edit == (passwordEdit{}) {
		return v
	}

	theirs, own := k.passwordsOf(v), k.passwordsOf(k.Config.Current(name))
	hadRemoved := slices.ContainsFunc(read.removed.words(), func(word string) bool { return theirs.has(word) || cmd.names(word) })
	lacksOnlyAdded := theirs.without(cmd.names).sameAs(own.without(read.added.has).without(cmd.names))
	switch {
	case hadRemoved:
		edit.added = own.without(cmd.names)
	case !lacksOnlyAdded || (theirs == "" && read.removed != ""):
		return v // these are not the passwords from before the edit
	}
	return k.withEdit(v, edit, c.onDisk(k, name))
}

// unreadVotes returns what this node's unread edits will make of some entries. It needs no lock.
func (c *Catalog) unreadVotes(news Table) Votes {
	votes := Votes{}
	for at, e := range news.all() {
		if next, unread := c.atNextStart.Load(at); unread {
			votes[unreadOf(at)] = []Entry{{Count: e.Count, Text: next.(Value).Text}}
		}
	}
	return votes
}

// withEditOfOthers is withReadEdit for a node that was added after the edit. It keeps the passwords of its files
// if another node is going to have those.
func (c *Catalog) withEditOfOthers(k *Kind, name string, e Entry, v Value, cmd mention, votes Votes) Value {
	for _, edited := range votes.edits(key{k.Name, name}, e, true) {
		files, own := c.onDisk(k, name), k.passwordsOf(k.Config.Current(name)).without(cmd.names)
		fromFiles := k.passwordsOf(files.Value).without(cmd.names).without(own.has) == ""
		if fromFiles && !files.Gone && own.sameAs(k.passwordsOf(edited).without(cmd.names)) && c.madeSinceStart(e) {
			return k.withEdit(v, k.leftOf(name, passwordEdit{k.passwordsOf(v).without(own.has), own}, cmd, v), files)
		}
	}
	return v
}

// noteRead records that the node has read a user's lines, which has changed its passwords from before to those of v.
func (c *Catalog) noteRead(k *Kind, name string, before passwords, v Value) {
	at, now := key{k.Name, name}, k.passwordsOf(v)
	read := c.history.passwords[at]
	if !before.sameAs(now) {
		removed := read.edit.removed.plus(before).without(now.has).words()
		read.edit = passwordEdit{listOf(removed[max(0, len(removed)-maxOutdated):]), now.without(before.has)}
	}
	c.history.setPasswords(at, read)
}

// noteLines records that some parts of a user's lines have no unread edit. v is in force.
func (c *Catalog) noteLines(k *Kind, name string, p parts, v Value) {
	at, files := key{k.Name, name}, c.onDisk(k, name)
	if files.Gone {
		delete(c.users, at)
		c.history.setPasswords(at, readPasswords{})
		return
	}
	if !k.splits(name) {
		p = allParts
	}

	u := c.users[at]
	u.parted = u.parted.with(p, k.parted(name, files))
	if p&passwordParts != 0 {
		u.inForce, u.unread = k.passwordsOf(v), passwordEdit{}
		c.history.setPasswords(at, readPasswords{k.passwordsOf(files.Value), c.history.passwords[at].edit})
	}
	c.users[at] = u
}

// startUser records what the start has done to a user, whose choice was last. Call it before history.started.
func (c *Catalog) startUser(k *Kind, name string, last choice) {
	at, files := key{k.Name, name}, c.onDisk(k, name)
	v := files.Value
	if ch := c.choices[at]; ch.stored {
		v = ch.Value
	}

	switch {
	case files.Gone:
	case last.stored:
		c.noteRead(k, name, k.passwordsOf(last.Value), v)
	case c.hadHistory && c.history.of(at).lines != files.Lines:
		c.noteRead(k, name, c.history.passwords[at].inFiles, v)
	}
	c.noteLines(k, name, allParts, v)
}
