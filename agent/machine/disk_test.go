package machine

import "testing"

func TestAFullDiskIsToldInSteps(t *testing.T) {
	told := uint32(0)
	for _, step := range []struct {
		percent uint64
		want    uint32
	}{{0, 0}, {79, 0}, {80, 80}, {79, 80}, {84, 80}, {97, 95}, {93, 95}, {92, 90}, {100, 100}, {81, 80}, {77, 0}} {
		if told = (Disk{UsedBytes: step.percent, FreeBytes: 100 - step.percent}).Warning(told); told != step.want {
			t.Errorf("at %d %%: %d is told, want %d", step.percent, told, step.want)
		}
	}
}
