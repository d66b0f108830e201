package outage

import (
	"cmp"
	"strings"
)

// Refusal says why a forwarded command has no reply of its own. Unless its rule ends in EndClosed or EndHidden,
// the command has had no effect.
type Refusal struct {
	Code Code
	Text string // the whole error, as it goes over a link
}

// Code is the kind of a Refusal.
type Code uint8

const (
	CodeNone     Code = iota // the command has not been sent yet
	CodeSkipped              // an earlier command of its group was declined, or the replies are long
	CodeMoved                // followed by a node ID, if one is known
	CodeAsk                  // likewise
	CodeTryAgain             // these six are the errors of the same names
	CodeClusterDown
	CodeLoading
	CodeReadOnly
	CodeMasterDown
	CodeUnblocked
	CodeEnded       // the login of the link has ended
	CodeOther       // the owner has declined it with a word that this release does not know
	CodeUnreachable // it never left this node, or its link broke and it has changed nothing
	CodeBusy        // likewise, at a node that is up
	CodeLate        // it has missed its time limit, or its client has given up
	CodeNoReplicas  // safe writes lack a replica, which may soon be back
	CodeNoAuth      // the client's login is not enough at the owner
	CodeLinkRefused // the owner does not accept the link
	CodePaused      // by CLIENT PAUSE
	CodeSlow        // its slot stays paused for a move, or its writers are slowed
	CodeNoScript    // the owner lacks one of its scripts
	CodeCrossSlot   // its keys need several owners
	CodeHidden      // followed by an error that hide-cluster-errors covers
	CodeTooLong     // it has run, but its reply is over the output limit
	CodeLost        // its link broke, and it may have run
	endOfCodes
)

// Rule says what the proxy port does about a refusal.
type Rule struct {
	word   string // on a link; "" if only the first node finds it
	To     Target
	After  Delay
	End    End
	reason string // replaces the text in an error for the client
}

// The rows have no field names, so that the compiler demands every column.
var rules = [endOfCodes]Rule{
	CodeNone:        {"", ToOwner, AtOnce, EndUnserved, ""},
	CodeSkipped:     {"SKIPPED", ToOwner, AtOnce, EndUnserved, ""},
	CodeMoved:       {"MOVED", ToNamedNode, ForShard, EndUnserved, notOwner},
	CodeAsk:         {"ASK", ToNamedNode, ForShard, EndUnserved, slotMoves},
	CodeTryAgain:    {"TRYAGAIN", ToOwner, ForShard, EndUnserved, slotMoves},
	CodeClusterDown: {"CLUSTERDOWN", ToOwner, ForShard, EndUnserved, ""},
	CodeLoading:     {"LOADING", ToOwner, ForShard, EndUnserved, ""},
	CodeReadOnly:    {"READONLY", ToOwner, ForShard, EndUnserved, notOwner},
	CodeMasterDown:  {"MASTERDOWN", ToOwner, ForShard, EndUnserved, ""},
	CodeUnblocked:   {"UNBLOCKED", ToOwner, ForShard, EndUnserved, ""},
	CodeEnded:       {"ENDED", ToOwner, ForShard, EndUnserved, ""},
	CodeOther:       {"", ToOwner, ForShard, EndUnserved, ""},
	CodeUnreachable: {"", ToOwner, ForShard, EndUnserved, ""},
	CodeBusy:        {"", ToOwner, ForBusyNode, EndUnserved, ""},
	CodeLate:        {"LATE", ToOwner, ForBusyNode, EndUnserved, ""},
	CodeNoReplicas:  {"NOREPLICAS", ToOwner, ForShard, EndReadOnly, ""},
	CodeNoAuth:      {"NOAUTH", ToOwner, ForLogin, EndUnserved, ""},
	CodeLinkRefused: {"", ToOwner, ForLogin, EndUnserved, ""},
	CodePaused:      {"PAUSED", ToOwner, ForPause, EndPaused, ""},
	CodeSlow:        {"SLOW", ToOwnLink, ForPause, EndPaused, ""},
	CodeNoScript:    {"NOSCRIPT", ToOwner, ForScript, EndVerbatim, ""},
	CodeCrossSlot:   {"CROSSSLOT", Nowhere, AtOnce, EndCrossSlot, ""},
	CodeHidden:      {"HIDDEN", Nowhere, AtOnce, EndHidden, ""},
	CodeTooLong:     {"TOOLONG", Nowhere, AtOnce, EndClosed, ""},
	CodeLost:        {"", Nowhere, AtOnce, EndClosed, ""},
}

const (
	notOwner  = "the node that was asked no longer serves it"
	slotMoves = "the slot is moving to another node"
)

// Target says where a refused command is sent again.
type Target uint8

const (
	Nowhere     Target = iota
	ToOwner            // of its slot, after the delay
	ToNamedNode        // at once, a few times in a row; otherwise as ToOwner
	ToOwnLink          // at once, where its wait holds up no other client; a blocking command as ToOwner
)

// Delay says what a refused command waits for.
type Delay uint8

const (
	AtOnce      Delay = iota
	ForShard          // for up to proxy-timeout, and only while its client is connected
	ForBusyNode       // likewise, unless one attempt has taken all that time
	ForLogin          // likewise, but it fails with the reason once a change of users would have spread
	ForPause          // without a limit, while its client is connected
	ForScript         // until its text has been looked for on all nodes
)

// End says what the client gets if the command is not sent again.
type End uint8

const (
	EndUnserved  End = iota // CLUSTERDOWN with the reason, as Decide allows
	EndPaused               // likewise
	EndReadOnly             // the owner's error, as Decide allows
	EndHidden               // the error that follows the code, as Decide allows
	EndVerbatim             // the owner's error
	EndCrossSlot            // CROSSSLOT, unless the command can be split
	EndClosed               // a closed connection
)

// Parse reads an error that has arrived as text.
func Parse(text string) Refusal {
	word, _, _ := strings.Cut(text, " ")
	for code, rule := range &rules {
		if rule.word == word && word != "" {
			return Refusal{Code(code), text}
		}
	}
	return Refusal{CodeOther, text}
}

// With returns a refusal whose code is followed by a detail, which may be empty.
func (c Code) With(detail string) Refusal {
	if detail == "" {
		return Refusal{c, rules[c].word}
	}
	return Refusal{c, rules[c].word + " " + detail}
}

// Rule returns the refusal's row.
func (r Refusal) Rule() *Rule { return &rules[r.Code] }

// Detail returns what follows the code.
func (r Refusal) Detail() string {
	_, detail, _ := strings.Cut(r.Text, " ")
	return detail
}

// Reason explains the refusal to a client.
func (r Refusal) Reason() string { return cmp.Or(r.Rule().reason, r.Detail()) }

// Cause returns the error behind CodeHidden, and any other refusal itself.
func (r Refusal) Cause() Refusal {
	if r.Code == CodeHidden {
		return Parse(r.Detail())
	}
	return r
}

// Passes reports whether an error with this code, from a command that has not run, may not occur later or elsewhere.
func (c Code) Passes() bool {
	return (c >= CodeMoved && c <= CodeMasterDown) || c == CodeNoScript || c == CodeCrossSlot
}
