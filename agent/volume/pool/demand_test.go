package pool

import (
	"testing"

	"github.com/clusterd/clusterd/agent/linux/lent"
	"github.com/clusterd/clusterd/registry/volume/space"
)

// wantFree lets the pool settle, and checks the space that a program sees.
func wantFree(t *testing.T, p *Pool, when string, leastMiB, mostMiB int64) {
	t.Helper()
	must(t, p.Reserve(0))
	shrinkFully(t, p)
	free, err := p.VisibleFreeBytes()
	must(t, err)
	if free/mib < leastMiB || free/mib > mostMiB {
		t.Errorf("%s: %d MiB are free, want %d to %d", when, free/mib, leastMiB, mostMiB)
	}
}

func TestAPoolTakesItsShareAndGivesItBack(t *testing.T) {
	p, disk := newFilePool(t, "40G") // of which 38 are spare
	wantFree(t, p, "without volumes", 1024, 2048)
	p.SetDemand(space.Demand{FairShare: true})
	wantFree(t, p, "with a volume", 8<<10, 9<<10)
	if got := lent.To(p.Dir, disk) / mib; got < 6<<10 || lent.To(p.Dir, "/") != 0 {
		t.Errorf("its disk has lent %d MiB, and another %d bytes", got, lent.To(p.Dir, "/"))
	}
	p.SetDemand(space.Demand{FairShare: true, ReservedBytes: []int64{50 << 30}})
	wantFree(t, p, "with a reservation that can't be met", 8<<10, 9<<10)
	p.SetDemand(space.Demand{FairShare: true, ReservedBytes: []int64{10 << 30}})
	wantFree(t, p, "with a reservation", 10<<10, 11<<10)
	shell(t, disk, "fallocate -l 26G images")
	wantFree(t, p, "reserved room stays", 10<<10, 11<<10)
	shell(t, disk, "fallocate -l 3G logs")
	wantFree(t, p, "unless the cluster store needs it", 8<<10, 9<<10)
	p.SetDemand(space.Demand{FairShare: true})
	wantFree(t, p, "other room goes back", 3584, 4608)
}

func TestAReservationThatIsTooLargeCancelsNoOther(t *testing.T) {
	p, _ := newFilePool(t, "40G")
	p.SetDemand(space.Demand{FairShare: true, ReservedBytes: []int64{12 << 30, 50 << 30, 10 << 30}})
	wantFree(t, p, "with three reservations", 12<<10, 13<<10)
}

func TestReservedRoomIsNotLent(t *testing.T) {
	p, disk := newFilePool(t, "40G")
	for _, demand := range []space.Demand{{ReservedBytes: []int64{20 << 30}}, {Unknown: true}} {
		p.SetDemand(demand)
		wantFree(t, p, "with a reservation", 20<<10, 21<<10)
		if got := lent.To(p.Dir, disk) / mib; got > 1024 {
			t.Errorf("with %+v, the disk counts on getting %d MiB back", demand, got)
		}
	}
	p.SetDemand(space.Demand{})
	if got := lent.To(p.Dir, disk) / mib; got < 18<<10 {
		t.Errorf("without the reservation, the disk counts on only %d MiB", got)
	}
}

func TestTheShareIsThereAfterACopy(t *testing.T) {
	p, _ := newFilePool(t, "100G")
	p.SetDemand(space.Demand{FairShare: true})
	must(t, p.Reserve(30<<30))
	shell(t, p.Dir, "fallocate -l 30G restored; fallocate -l 10G a-third")
}

func TestGrowthIsFinishedAfterACrash(t *testing.T) {
	p, disk := newFilePool(t, "12G")
	shell(t, disk, "fallocate -l 11G pool.img")
	p.SetDemand(space.Demand{ReservedBytes: []int64{10 << 30}})
	wantFree(t, p, "with a larger file", 10<<10, 11<<10)
}

func TestTheForeseenRoomComes(t *testing.T) {
	p, disk := newFilePool(t, "10G")
	unmade, err := Forecast(disk+"/other", "", disk, false)
	if err != nil || !unmade.InFile || unmade.TotalBytes != unmade.PlainBytes-512*mib {
		t.Errorf("before a pool is made: %+v, %v", unmade, err)
	}
	if shared, err := Forecast(p.Dir, "", disk, true); err != nil || shared.VisibleFreeBytes(0) != space.HeadroomBytes {
		t.Errorf("on a shared disk: %+v, %v", shared, err)
	}
	o, err := Forecast(p.Dir, "", disk, false)
	must(t, err)
	p.SetDemand(space.Demand{FairShare: true})
	wantFree(t, p, "as foreseen", o.VisibleFreeBytes(0)/mib, o.VisibleFreeBytes(0)/mib+512)
}
