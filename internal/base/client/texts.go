package client

import (
	"errors"
	"strings"

	"github.com/skeindb/skein/internal/base/resp"
)

// This file has every message whose wording decides what a tool does. All of them come from programs that
// can no longer change it: Redis, Valkey and released versions of Skein. Give a new message a code in
// package reasons instead.

// Refusal is a kind of error reply for which Redis has no error code of its own. Skein uses the
// same words for these.
type Refusal uint8

const (
	UnknownCommand Refusal = iota
	UnknownSubcommand
	NoPassword  // AUTH was sent to a server that has no password
	LoginFailed // the error is about AUTH
	TooManyClients
	FunctionRunning // BUSY because of a function, not a script
	SnapshotFailed  // a cause of MISCONF
	AOFWriteFailed  // a cause of MISCONF
	ClusterDisabled
	UnknownNode
	AlreadySlotOwner
	NotSlotOwner
	SlotUnassigned
	NoSuchDatabase
	NoSuchKey
	NoSuchLibrary
	LibraryExists // or one of its functions
	NoSuchSeries
	SeriesRuleRefused // a series of a compaction rule is missing, or has another rule
	NotASeries
	TargetHasKey // MIGRATE without REPLACE
)

var refusalTexts = [...][]string{
	UnknownCommand:    {"ERR unknown command"},
	UnknownSubcommand: {"unknown subcommand", "Unknown subcommand"},
	NoPassword:        {"without any password", "no password is set"},
	LoginFailed:       {"AUTH"},
	TooManyClients:    {"max number of clients"},
	FunctionRunning:   {"FUNCTION KILL"},
	SnapshotFailed:    {"RDB snapshots"},
	AOFWriteFailed:    {"AOF file"},
	ClusterDisabled:   {"cluster support disabled"},
	UnknownNode:       {"Unknown node"},
	AlreadySlotOwner:  {"already the owner"},
	NotSlotOwner:      {"not the owner"},
	SlotUnassigned:    {"already unassigned"},
	NoSuchDatabase:    {"DB index is out of range", "SELECT is not allowed in cluster mode"},
	NoSuchKey:         {"ERR no such key"},
	NoSuchLibrary:     {"Library not found"},
	LibraryExists:     {"already exists"},
	NoSuchSeries:      {"ERR TSDB: the key does not exist"},
	SeriesRuleRefused: {"ERR TSDB: the "},
	TargetHasKey:      {"replied with error: BUSYKEY"},
	NotASeries:        {"ERR WRONGTYPE"},
}

// Is reports whether err wraps an error reply of one of the kinds. It ignores the text that was added
// by wrapping.
func Is(err error, kinds ...Refusal) bool {
	reply, _ := errors.AsType[resp.ReplyError](err)
	for _, kind := range kinds {
		for _, text := range refusalTexts[kind] {
			if strings.Contains(string(reply), text) {
				return true
			}
		}
	}
	return false
}

// The lists of slot migrations have the fields of Redis and Valkey, and so none for a code. A node puts
// one of these phrases into the message instead. Released tools look for them, so they must not change.
const (
	NotAtomic      = "Slots do not move atomically"
	Flushed        = "Data was flushed"
	UnawareReplica = "Target node has a replica that does not support atomic slot migration"
)

// WasFlushed reports whether the message of a failed atomic migration says that a client has emptied a database.
func WasFlushed(message string) bool { return strings.Contains(message, Flushed) }

// NeedsKeyByKey reports whether the message of a failed atomic migration says that the slots can only
// be moved key by key.
func NeedsKeyByKey(message string) bool {
	return strings.Contains(message, NotAtomic) || strings.Contains(message, UnawareReplica)
}
