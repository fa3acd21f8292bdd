package web

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// The size of a chart's drawing, which the style sheet stretches.
const chartWidth, chartHeight = 600, 100

const (
	// curvesMax is how many machines a chart shows of one unit.
	curvesMax = 12
	// chartColumns is how many parts of a chart show a value under the pointer.
	chartColumns = 120
	// chartTicks is how many times stand below a chart.
	chartTicks = 5
	// pageTime is how page.js writes the times of a journal.
	pageTime = "02 Jan, 15:04:05"
)

// chart is CPU or memory over time, with a curve for each machine.
type chart struct {
	Title           string
	Now, Peak, Top  string
	Line, Area      string   // as SVG paths
	Ticks           []string // from the left edge to the right one
	Readings        []string // the highest sample of each column; empty: it has none
	Curves, Omitted int
}

// frame is the part of all time and use that charts show. Those with the same frame can be compared.
type frame struct {
	end    time.Time // in the reader's zone
	period time.Duration
	reach  monitorcalls.UsageSample // the scales go at least so high
}

// x is between 0 and 1.
func (f frame) x(t time.Time) float64 {
	return min(max(1-float64(f.end.Sub(t))/float64(f.period), 0), 1)
}

func (f frame) ticks() (ticks []string) {
	layout := "15:04"
	if f.period > time.Hour {
		layout = "Mon 15:04"
	}
	for left := time.Duration(chartTicks - 1); left >= 0; left-- {
		ticks = append(ticks, f.end.Add(-left*f.period/(chartTicks-1)).Format(layout))
	}
	return ticks
}

// firstSample says when the samples begin, if the frame begins clearly earlier; empty otherwise.
func (f frame) firstSample(all []monitorcalls.UsageSeries) string {
	first := f.end
	for _, series := range all {
		if len(series.Samples) > 0 && series.Samples[0].Time.Before(first) {
			first = series.Samples[0].Time
		}
	}
	if f.x(first) <= 1.0/chartColumns || first.Equal(f.end) {
		return ""
	}
	return first.In(f.end.Location()).Format(pageTime)
}

// quantity is what a chart measures.
type quantity struct {
	title   string
	of      func(monitorcalls.UsageSample) float64
	text    func(float64) string
	ceiling func(peak float64) float64
}

var quantities = []quantity{{
	title:   "CPU",
	of:      func(s monitorcalls.UsageSample) float64 { return s.CPUs },
	text:    percent,
	ceiling: func(peak float64) float64 { return roundUp(max(peak, 0.01)) },
}, {
	title:   "Memory",
	of:      func(s monitorcalls.UsageSample) float64 { return float64(s.Memory) },
	text:    func(n float64) string { return phrase.Size(uint64(n)) },
	ceiling: func(peak float64) float64 { return math.Exp2(math.Ceil(math.Log2(max(peak, 1<<20)))) },
}}

func chartsOf(all []monitorcalls.UsageSeries, f frame) []chart {
	all = slices.DeleteFunc(slices.Clone(all), func(s monitorcalls.UsageSeries) bool { return len(s.Samples) == 0 })
	if len(all) == 0 {
		return nil
	}
	return output.Map(quantities, func(q quantity) chart { return q.draw(all, f) })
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

func (q quantity) draw(all []monitorcalls.UsageSeries, f frame) chart {
	newest := all[0].Samples[0]
	peak := 0.0
	for _, series := range all {
		for _, s := range series.Samples {
			if peak = max(peak, q.of(s)); s.Time.After(newest.Time) {
				newest = s
			}
		}
	}
	top := q.ceiling(max(peak, q.of(f.reach)))
	c := chart{Title: q.title, Now: q.text(q.of(newest)), Peak: q.text(peak), Top: q.text(top), Ticks: f.ticks()}
	c.Curves = len(all)
	c.Omitted = max(0, len(all)-curvesMax)
	all = all[:min(len(all), curvesMax)]
	c.Line, c.Area = q.paths(all, f, top)
	c.Readings = q.readings(all, f)
	return c
}

func (q quantity) paths(all []monitorcalls.UsageSeries, f frame, top float64) (string, string) {
	var line, area strings.Builder
	for _, series := range all {
		for rest := series.Samples; len(rest) > 0; {
			n := 1
			for n < len(rest) && rest[n].Time.Sub(rest[n-1].Time) <= 2*rest[n].Span { // else the unit did not run
				n++
			}
			left := chartWidth * f.x(rest[0].Time.Add(-rest[0].Span))
			points := fmt.Appendf(nil, "%.0f %.0f", left, chartHeight*(1-q.of(rest[0])/top))
			for _, s := range rest[:n] {
				points = fmt.Appendf(points, " %.0f %.0f", chartWidth*f.x(s.Time), chartHeight*(1-q.of(s)/top))
			}
			fmt.Fprintf(&line, "M%s", points)
			fmt.Fprintf(&area, "M%sV%dH%.0fZ", points, chartHeight, left)
			rest = rest[n:]
		}
	}
	return line.String(), area.String()
}

func (q quantity) readings(all []monitorcalls.UsageSeries, f frame) []string {
	readings := make([]string, chartColumns)
	var highest [chartColumns]float64
	for _, series := range all {
		for _, s := range series.Samples {
			column := min(int(chartColumns*f.x(s.Time)), chartColumns-1)
			if readings[column] == "" || q.of(s) >= highest[column] {
				highest[column] = q.of(s)
				at := s.Time.In(f.end.Location()).Format(pageTime)
				readings[column] = fmt.Sprintf("%s on %s · %s", q.text(q.of(s)), output.HostOf(series.MachineName), at)
			}
		}
	}
	return readings
}
