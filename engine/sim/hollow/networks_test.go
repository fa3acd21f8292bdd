package hollow

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"net/netip"
	"reflect"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/network/overlay"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// machinesEach is the size of an overlay network. Each machine is in one, and runs one instance.
const machinesEach = 5

// BenchmarkScaleNetworks changes the health of one instance at a time, while every machine
// follows its overlay network over a connection of its own. It counts the views that machines
// receive, and fails unless each machine of the instance's network gets one, and no other does.
func BenchmarkScaleNetworks(b *testing.B) {
	machines := max(1, machinesMax()/machinesEach) * machinesEach
	d := newMachines(b, machines)
	for i := range machines {
		d.write(member(i).records()...)
	}
	d.serve()
	empty, begun := heap(), time.Now()
	ch := startChild(b, "networks", callersConfig{API: d.address, CA: d.ca, CAKey: d.key, Machines: machines})
	defer ch.end()
	views := func() int { return int(ask[[2]int64](ch, "count")[0]) }
	waitFor(b, "first views received", machines, 10*time.Minute, views)
	joined, memory := time.Since(begun), heap()-empty
	ask[[]int64](ch, "woken")
	before := views()
	var took []time.Duration
	want := make([]int64, machines)
	for i := range changes {
		m := member(i * 4999 % machines)
		for j := range machinesEach {
			want[int(m)/machinesEach*machinesEach+j]++
		}
		d.failed[int(m)] = !d.failed[int(m)]
		change := m.observed(!d.failed[int(m)])
		backoff.Sleep(b.Context(), 50*time.Millisecond) // changes that come sooner are coalesced
		begun := time.Now()
		d.write(change)
		waitFor(b, "views received", before+(i+1)*machinesEach, time.Minute, views)
		took = append(took, time.Unix(0, ask[[2]int64](ch, "last")[0]).Sub(begun))
	}
	backoff.Sleep(b.Context(), time.Second) // for views that should not be sent
	var woken, wrong int64
	for i, n := range ask[[]int64](ch, "woken") {
		if woken += n; n != want[i] {
			wrong++
		}
	}
	if wrong > 0 {
		b.Errorf("%d machines did not get exactly one view for each change of their network", wrong)
	}
	t := newTable("machines\tnetworks\tall following\tmemory\tchanges\tmachines woken by one\tthe last after, p50\tp99")
	t.row("%d\t%d\t%.1fs\t%d MiB\t%d\t%.2f\t%v\t%v", machines, machines/machinesEach, joined.Seconds(), memory>>20, changes, float64(woken)/changes,
		quantile(took, 0.5).Round(time.Millisecond/10), quantile(took, 0.99).Round(time.Millisecond/10))
	t.print(b)
}

// member is a machine, by its number, with its instance on an overlay network.
type member int

func (m member) network() unit.Network {
	return unit.Network(fmt.Sprintf("app%d.network", m/machinesEach))
}

func (m member) unit() unit.Name {
	return unit.Name(fmt.Sprintf("app%d@%d.service", m/machinesEach, m%machinesEach))
}

func (m member) text() []byte {
	return fmt.Appendf(nil, "[Container]\nImage=web\nNetworkAlias=web\nNetwork=%s\n", m.network())
}

func (m member) address(host byte) string {
	return netip.AddrFrom4([4]byte{10, byte(m >> 8), byte(m), host}).String()
}

// records are those of the network, of the machine's part in it, and of a healthy instance.
func (m member) records() []registry.Op {
	put := func(key string, record registry.Message) registry.Op {
		return registry.Op{Key: key, Value: registry.Encode(record)}
	}
	id, file := machineID(int(m)), unit.HashOf(m.text())
	key := sha256.Sum256([]byte(id))
	return []registry.Op{
		put(registry.NetworkKey(m.network()), &registry.Network{Epoch: 1, Blocks: []string{"10.0.0.0/8"}}),
		put(registry.ServiceAddressKey(m.network(), "web"), &registry.ServiceAddress{Address: "10.255.0.2"}),
		put(registry.TunnelKey(id), &registry.Tunnel{PublicKey: base64.StdEncoding.EncodeToString(key[:]), Port: overlay.Port}),
		put(registry.SubnetKey(m.network(), id), &registry.MachineSubnet{Prefix: m.address(0) + "/24"}),
		{Key: registry.FileKey(file), Value: m.text()},
		put(registry.UnitKey(m.unit()), &registry.Unit{File: string(file), Target: registry.Target_LAUNCHED}),
		put(registry.AssignmentKey(id, m.unit()), &registry.Assignment{File: string(file), Target: registry.Target_LAUNCHED}),
		m.observed(true),
	}
}

func (m member) observed(healthy bool) registry.Op {
	return registry.Op{Key: registry.ObservedKey(machineID(int(m)), m.unit()), Value: registry.Encode(&registry.Observed{
		Active: "active", Health: map[bool]string{true: "healthy", false: "unhealthy"}[healthy], File: string(unit.HashOf(m.text())),
		Incarnation: "boot", Addresses: map[string]string{string(m.network()): m.address(2)},
	})}
}

// serveMembers follows the overlay network of each of many machines. As real machines do, they
// call again after a timeout; the view that begins such a call counts only if it has news.
func serveMembers(in io.Reader, out io.Writer) error {
	return serveCallers(in, out, func(ctx context.Context, _ callersConfig, i int, client *api.Client, told func()) error {
		var held overlay.View
		for {
			first := true
			for v, err := range overlay.Follow(ctx, client, []unit.Network{member(i).network()}) {
				if err != nil {
					break
				}
				if len(v.Peers) != machinesEach {
					return fmt.Errorf("follow %s: want %d machines, got %d", v.Name, machinesEach, len(v.Peers))
				}
				if !first || !reflect.DeepEqual(v.Services, held.Services) {
					told()
				}
				held, first = v, false
			}
			if !backoff.Sleep(ctx, time.Second) {
				return ctx.Err()
			}
		}
	})
}
