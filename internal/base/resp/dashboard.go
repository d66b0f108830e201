package resp

// DashboardName is the name that the dashboard gives its connections with HELLO. Their commands do not count as
// accesses to keys, and are left out of the hot keys, the slow log, the waits and INFO appstats, which are about applications.
const DashboardName = "skein-dashboard"
