package function

import "github.com/skeindb/skein/internal/base/stats"

// Collect implements stats.Source.
func (l *Libraries) Collect(s *stats.Set) {
	if s.Begin(stats.Memory) {
		scriptCode, functionCode := l.Compiled()
		scripts, scriptText, _ := l.Scripts()
		libraries, functions, functionText := l.Totals()
		s.Gauge("used_memory_lua", stats.Bytes(scriptCode), "Memory of compiled scripts.")
		s.Gauge("used_memory_vm_eval", stats.Bytes(scriptCode), "Memory of compiled scripts.")
		s.Text("used_memory_lua_human", stats.Human(scriptCode))
		s.Gauge("used_memory_scripts_eval", stats.Bytes(scriptText), "Memory of scripts.")
		s.Gauge("number_of_cached_scripts", stats.Int(scripts), "Scripts of EVAL and SCRIPT LOAD.")
		s.Gauge("number_of_functions", stats.Int(functions), "Functions in libraries.")
		s.Gauge("number_of_libraries", stats.Int(libraries), "Libraries of functions.")
		s.Gauge("used_memory_vm_functions", stats.Bytes(functionCode), "Memory of compiled functions.")
		s.Size("used_memory_vm_total", scriptCode+functionCode, "Memory of compiled scripts and functions.")
		s.Gauge("used_memory_functions", stats.Bytes(functionText), "Memory of functions.")
		s.Size("used_memory_scripts", functionText+scriptText, "Memory of scripts and functions.")
	}
	if s.Begin(stats.Stats) {
		_, _, evicted := l.Scripts()
		s.Counter("evicted_scripts", stats.Int(evicted), "Scripts of EVAL that were evicted from the script cache.")
	}
}
