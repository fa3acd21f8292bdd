package web

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry/calls/usage"
	"github.com/clusterd/clusterd/registry/status/phrase"
)

// The size of a chart's drawing, which the style sheet stretches.
const chartWidth, chartHeight = 600, 100

// curvesMax is how many machines a chart shows of one unit.
const curvesMax = 12

// chart is CPU or memory over time, with a curve for each machine.
type chart struct {
	Title           string
	Now, Peak, Top  string
	End             time.Time
	From            time.Duration // before End
	Line, Area      string        // as SVG paths
	Curves, Omitted int
}

func chartsOf(all []usage.Series) []chart {
	all = slices.DeleteFunc(slices.Clone(all), func(s usage.Series) bool { return len(s.Samples) == 0 })
	if len(all) == 0 {
		return nil
	}
	percent := func(cores float64) string {
		return strings.TrimSuffix(fmt.Sprintf("%.*f", map[bool]int{true: 1}[cores < 0.1], 100*cores), ".0") + " %"
	}
	return []chart{
		draw("CPU", all, func(s usage.Sample) float64 { return s.CPUs }, percent, func(peak float64) float64 { return roundUp(max(peak, 0.01)) }),
		draw("Memory", all, func(s usage.Sample) float64 { return float64(s.Memory) }, func(n float64) string { return phrase.Size(uint64(n)) },
			func(peak float64) float64 { return math.Exp2(math.Ceil(math.Log2(max(peak, 1<<20)))) }),
	}
}

// roundUp returns the next of 1, 2 and 5 times a power of ten.
func roundUp(n float64) float64 {
	power := math.Pow(10, math.Floor(math.Log10(n)))
	for _, factor := range []float64{1, 2, 5} {
		if factor*power >= n {
			return factor * power
		}
	}
	return 10 * power
}

// draw spreads the time that has samples over the chart's width.
func draw(title string, all []usage.Series, value func(usage.Sample) float64, text func(float64) string, ceiling func(float64) float64) chart {
	begin, newest, peak := all[0].Samples[0].Time, all[0].Samples[0], 0.0
	for _, series := range all {
		for _, s := range series.Samples {
			if peak = max(peak, value(s)); s.Time.After(newest.Time) {
				newest = s
			}
			if from := s.Time.Add(-s.Span); from.Before(begin) {
				begin = from
			}
		}
	}
	top, width := ceiling(peak), max(newest.Time.Sub(begin), time.Second)
	x := func(t time.Time) float64 { return chartWidth * float64(t.Sub(begin)) / float64(width) }
	var line, area strings.Builder
	for _, series := range all[:min(len(all), curvesMax)] {
		for rest := series.Samples; len(rest) > 0; {
			n := 1
			for n < len(rest) && rest[n].Time.Sub(rest[n-1].Time) <= 2*rest[n].Span { // else the unit did not run
				n++
			}
			left := x(rest[0].Time.Add(-rest[0].Span))
			points := fmt.Appendf(nil, "%.0f %.0f", left, chartHeight*(1-value(rest[0])/top))
			for _, s := range rest[:n] {
				points = fmt.Appendf(points, " %.0f %.0f", x(s.Time), chartHeight*(1-value(s)/top))
			}
			fmt.Fprintf(&line, "M%s", points)
			fmt.Fprintf(&area, "M%sV%dH%.0fZ", points, chartHeight, left)
			rest = rest[n:]
		}
	}
	return chart{title, text(value(newest)), text(peak), text(top), newest.Time, width, line.String(), area.String(), len(all), max(0, len(all)-curvesMax)}
}
