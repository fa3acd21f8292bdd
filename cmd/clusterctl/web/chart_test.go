package web

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry/calls/usage"
)

func TestChartLeavesAGapWhereTheUnitDidNotRun(t *testing.T) {
	at := func(minute int64, cores float64) usage.Sample {
		return usage.Sample{Time: time.Unix(60*minute, 0), Span: time.Minute, CPUs: cores}
	}
	charts := chartsOf([]usage.Series{{}, {Samples: []usage.Sample{at(1, 0), at(2, 0.9), at(6, 0.5)}}})
	if cpu := charts[0]; cpu.Line != "M0 100 100 100 200 10M500 50 600 50" || cpu.Now != "50 %" || cpu.Peak != "90 %" || cpu.Top != "100 %" {
		t.Errorf("CPU: %+v", cpu)
	}
	if memory := charts[1]; memory.Line != "M0 100 100 100 200 100M500 100 600 100" {
		t.Errorf("memory that is always 0: %+v", memory)
	}
}
