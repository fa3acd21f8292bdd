package web

import (
	"slices"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
)

func sampleAt(minute int64, cores float64, memory uint64) monitorcalls.UsageSample {
	return monitorcalls.UsageSample{Time: time.Unix(60*minute, 0), Span: time.Minute, CPUs: cores, Memory: memory}
}

func TestChartLeavesAGapWhereTheUnitDidNotRun(t *testing.T) {
	samples := []monitorcalls.UsageSample{sampleAt(1, 0, 0), sampleAt(2, 0.9, 0), sampleAt(6, 0.5, 0)}
	charts := chartsOf([]monitorcalls.UsageSeries{{}, {Samples: samples}},
		frame{end: time.Unix(360, 0), period: 6 * time.Minute})
	cpu := charts[0]
	want := []string{"M0 100 100 100 200 10M500 50 600 50", "50 %", "90 %", "100 %"}
	if !slices.Equal([]string{cpu.Line, cpu.Now, cpu.Peak, cpu.Top}, want) {
		t.Errorf("CPU: %+v", cpu)
	}
	if memory := charts[1]; memory.Line != "M0 100 100 100 200 100M500 100 600 100" {
		t.Errorf("memory that is always 0: %+v", memory)
	}
}

func TestChartHasTimesValuesAndTheScaleOfItsFrame(t *testing.T) {
	small := monitorcalls.UsageSeries{MachineName: api.MachineName{Hostname: "m1"}}
	small.Samples = []monitorcalls.UsageSample{sampleAt(30, 0, 1<<20)}
	large := monitorcalls.UsageSeries{Samples: []monitorcalls.UsageSample{sampleAt(1, 0, 58<<20)}}
	f := frame{end: time.Unix(3600, 0).In(time.FixedZone("", 7200)), period: time.Hour}
	f.reach = highestOf([]monitorcalls.UsageSeries{small, large})
	memory := chartsOf([]monitorcalls.UsageSeries{small}, f)[1]
	if memory.Top != "64 MiB" || memory.Line != "M290 98 300 98" {
		t.Errorf("1 MiB beside 58 MiB: the top is %s, and the line %s", memory.Top, memory.Line)
	}
	if !slices.Equal(memory.Ticks, []string{"02:00", "02:15", "02:30", "02:45", "03:00"}) {
		t.Errorf("the times are %q", memory.Ticks)
	}
	if got := memory.Readings[chartColumns/2]; got != "1.0 MiB on m1 · 01 Jan, 02:30:00" || memory.Readings[0] != "" {
		t.Errorf("the values are %q", memory.Readings)
	}
	if got := f.firstSample([]monitorcalls.UsageSeries{small}); got != "01 Jan, 02:30:00" {
		t.Errorf("the samples begin at %q", got)
	}
	if got := f.firstSample([]monitorcalls.UsageSeries{small,
		{Samples: []monitorcalls.UsageSample{sampleAt(0, 0, 0)}}}); got != "" {
		t.Errorf("a whole hour of samples begins at %q", got)
	}
}
