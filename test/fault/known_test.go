package fault

// gateSeeds are the seeds that make test runs.
const gateSeeds = "1..100"

// notInGate are the ingredients that the seeds of make test leave out, because they expose
// faults of the server that are not fixed yet.
var notInGate = []string{}

// knownFailures are the scenarios in testdata whose fault is not fixed yet. Such a scenario is
// reported as skipped. Once it passes, the test fails until its line is deleted.
var knownFailures = []string{}
