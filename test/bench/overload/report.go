package overload

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/skeindb/skein/test/bench/rig"
)

const (
	target = 0.9 // for curve.worst

	plotFile    = "overload.svg"
	beginMarker = "<!-- overload results -->\n"
	endMarker   = "<!-- end of overload results -->"
)

// table returns the results as Markdown. curves has an entry for each workload.
func table(curves [][]curve, step time.Duration) string {
	var b strings.Builder
	fmt.Fprintf(&b, "Completed requests a second by offered load, in one run with %v for each load. Bold figures miss the target.\nMeasured on %s, on %s.\n\n",
		step, time.Now().Format(time.DateOnly), rig.Machine())

	b.WriteString("| Workload | Server |")
	for _, load := range loads {
		fmt.Fprintf(&b, " %v× |", load)
	}
	b.WriteString(" Lowest above 1× / peak | Errors and disconnections |\n|---|---|" + strings.Repeat("--:|", len(loads)+2) + "\n")

	for i, w := range workloads {
		for _, c := range curves[i] {
			worst := fmt.Sprintf("%.2f", c.worst())
			if c.worst() < target {
				worst = "**" + worst + "**"
			}
			fmt.Fprintf(&b, "| %s | %s | %s | %s | %d |\n", w.name, c.name, strings.Join(rig.Numbers(c.completed...), " | "), worst, c.failures)
		}
	}
	return b.String()
}

// plot returns an SVG image with a panel for each workload.
func plot(curves [][]curve) string {
	const panel, width, height, bottom = 420, 340, 200, 240
	colors := []string{"#0072b2", "#d55e00", "#009e73", "#cc79a7"}

	var b strings.Builder
	text := func(x, y float64, anchor, color, s string) {
		fmt.Fprintf(&b, "<text x='%.0f' y='%.0f' text-anchor='%s' fill='%s'>%s</text>\n", x, y, anchor, color, s)
	}
	fmt.Fprintf(&b, "<svg xmlns='http://www.w3.org/2000/svg' width='%d' height='290' font-family='sans-serif' font-size='12'>\n", panel*len(workloads))
	b.WriteString("<rect width='100%' height='100%' fill='white'/>\n")

	for i, w := range workloads {
		most := slices.Max(loads)
		x := func(load float64) float64 { return float64(i*panel+50) + width*load/most }
		y := func(share float64) float64 { return bottom - height*share }

		text(x(most/2), 20, "middle", "black", w.name+": completed requests / peak")
		text(x(most/2), bottom+38, "middle", "black", "Offered load / capacity")
		for _, load := range loads {
			text(x(load), bottom+18, "middle", "black", fmt.Sprint(load))
		}
		for _, share := range []float64{0, 0.5, target, 1} {
			fmt.Fprintf(&b, "<path d='M%.0f %.0fh%d' stroke='#ccc'/>\n", x(0), y(share), width)
			text(x(0)-6, y(share)+4, "end", "black", fmt.Sprint(share))
		}

		for n, c := range curves[i] {
			color := colors[n%len(colors)]
			fmt.Fprintf(&b, "<polyline fill='none' stroke-width='2' stroke='%s' points='", color)
			for j, load := range loads {
				fmt.Fprintf(&b, "%.0f,%.0f ", x(load), y(c.completed[j]/c.peak()))
			}
			b.WriteString("'/>\n")
			text(x(most), y(0.35)+float64(16*n), "end", color, c.name)
		}
	}
	return b.String() + "</svg>\n"
}

// writePage replaces the results in a page, and the plot beside it.
func writePage(path, table, plot string) {
	before, rest, _ := strings.Cut(string(rig.Must(os.ReadFile(path))), beginMarker)
	_, after, found := strings.Cut(rest, endMarker)
	if !found {
		rig.Check(fmt.Errorf("%s lacks the markers %q and %q", path, beginMarker, endMarker))
	}

	results := "![Completed requests against offered load](" + plotFile + ")\n\n" + table
	rig.Check(os.WriteFile(filepath.Join(filepath.Dir(path), plotFile), []byte(plot), 0o644))
	rig.Check(os.WriteFile(path, []byte(before+beginMarker+results+endMarker+after), 0o644))
}
