// Package lifecycle tests that applications keep their invariants through the events of a year in
// production. It runs real processes, and crosses three tables: workloads, events and layouts. A new
// row in one table meets every row of the other two.
//
// Read lifecycle_test.go, then workloads_test.go, events_test.go and layouts_test.go. The test's
// goroutine acts as the operator, and each client of a workload has a goroutine of its own.
package lifecycle
