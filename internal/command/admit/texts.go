package admit

// Error replies, without the leading dash (documented texts).
const (
	ErrNoAuth       = "NOAUTH Authentication required."
	ErrLoading      = "LOADING Redis is loading the dataset in memory"
	ErrRecovery     = "LOADING This primary is checking whether a replica has newer data. See cluster_state_reason in its CLUSTER INFO"
	ErrReadOnly     = "READONLY You can't write against a read only replica."
	errDiverged     = "LOADING This replica could not apply a write of its primary, and waits for a full sync"
	errMasterDown   = "MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'."
	errOOM          = "OOM command not allowed when used memory > 'maxmemory'."
	ErrNoReplicas   = "NOREPLICAS Not enough good replicas to write."
	ErrShuttingDown = "CLUSTERDOWN its node is shutting down"
	ErrNoMultiCmd   = "ERR Command not allowed inside a transaction"
	// ErrMisconfBGSave is the text after a failed background save.
	ErrMisconfBGSave = "MISCONF Redis is configured to save RDB snapshots, but it's currently unable to persist to disk. " +
		"Commands that may modify the data set are disabled, because this instance is configured to report errors during " +
		"writes if RDB snapshotting fails (stop-writes-on-bgsave-error option). Please check the Redis logs for details about the RDB error."
)

// ErrUnconfirmed is the reply of a replica to reads without keys while gate.Unconfirmed is closed.
const ErrUnconfirmed = "MASTERDOWN This replica has writes that its primary has not confirmed, and the link is down (cluster-safe-writes)"

// adviceNoReplicas is appended to ErrNoReplicas when safe writes are on.
const adviceNoReplicas = " With cluster-safe-writes a primary needs a replica that is in sync: start or add one, or set cluster-safe-alone yes."

// ErrStuck is the reply to PING while gate.Stuck is closed. Clients that have not logged in get it too,
// because liveness probes do not log in.
const ErrStuck = "STUCK A lock has been held for longer than stuck-lock-threshold, so some commands get no reply. See the server's log."

const (
	errNotImporting = "ERR the slot is not being imported"
	errImportWhat   = "ERR this command is not allowed in a slot import"
)
