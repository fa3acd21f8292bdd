package pool

import (
	"testing"
	"time"
)

func TestProbeWritesNothingAndSeesWrites(t *testing.T) {
	p, _ := newFilePool(t, "4G")
	probe := NewProbe(p.Dir)
	if len(probe.counters) != 2 {
		t.Fatalf("want the devices of the pool and of its file, got %v", probe.counters)
	}
	probe.counters = probe.counters[:1] // ext4 initializes itself in the background
	look := func() uint64 {
		probe.AwaitThaw()
		probe.Flush()
		requests, known := probe.Completed()
		if !known {
			t.Fatal("the device's requests are not counted")
		}
		return requests
	}
	before := look()
	if after := look(); after != before {
		t.Errorf("a probe at rest has made %d requests", after-before)
	}
	shell(t, p.Dir, "echo text >file")
	if look() == before {
		t.Error("a write is not counted")
	}
}

func TestProbeWaitsForAThaw(t *testing.T) {
	p, disk := newFilePool(t, "4G")
	probe := NewProbe(p.Dir)
	for _, dir := range []string{p.Dir, disk} {
		shell(t, dir, "mountpoint -q .; fsfreeze --freeze .")
		returned := make(chan struct{})
		go func() {
			probe.AwaitThaw()
			close(returned)
		}()
		select {
		case <-returned:
			t.Errorf("the probe passes, although %s is frozen", dir)
		case <-time.After(200 * time.Millisecond):
		}
		shell(t, dir, "fsfreeze --unfreeze .")
		<-returned
	}
}
