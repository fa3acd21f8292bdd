package main

import (
	"context"
	"io/fs"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"google.golang.org/protobuf/encoding/prototext"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/network/overlay"
	"github.com/clusterd/clusterd/unit"
)

// overlayRecord is: overlay KIND NAME... TEXT writes a record as the leader or a machine would.
// TEXT has its fields in protobuf's text format.
func overlayRecord(ts *testscript.TestScript, _ bool, args []string) {
	c, machines := clusterOf(ts), map[string]registry.MachineID{"m1": m1, "m2": m2}
	put := func(key string, record registry.Message) {
		ts.Check(prototext.Unmarshal([]byte(args[len(args)-1]), record))
		c.put(key, registry.Encode(record))
	}
	switch args[0] {
	case "network":
		put(registry.NetworkKey(unit.Network(args[1])), &registry.Network{})
	case "slice":
		put(registry.SubnetKey(unit.Network(args[1]), machines[args[2]]), &registry.MachineSubnet{})
	case "name":
		put(registry.ServiceAddressKey(unit.Network(args[1]), args[2]), &registry.ServiceAddress{})
	case "tunnel":
		put(registry.TunnelKey(machines[args[1]]), &registry.Tunnel{})
	case "ingress":
		put(registry.IngressKey, &registry.Ingress{})
	case "schedule":
		put(registry.BackupScheduleKey, &registry.BackupSchedule{})
	case "dataset":
		put(registry.DatasetKey(args[1]), &registry.Dataset{})
	case "machine":
		m := &registry.Machine{}
		ts.Check(prototext.Unmarshal([]byte(args[len(args)-1]), m))
		c.putMachine(machines[args[1]], m)
	case "member":
		m, name := machines[args[2]], unit.Name(args[1])
		c.put(registry.AssignmentKey(m, name), registry.Encode(&registry.Assignment{Target: registry.Target_LAUNCHED}))
		put(registry.ObservedKey(m, name), &registry.Observed{})
	default:
		ts.Fatalf("no record is called %s", args[0])
	}
}

// probe is what m1 finds: the tunnel to m2 works for shop.network, and is blocked for blog.network.
func (c *cluster) probe(_ context.Context, n unit.Network) ([]overlay.Path, error) {
	switch n {
	case "shop.network":
		return []overlay.Path{{To: m2, Hostname: "m2", Handshake: time.Now().Add(-time.Minute), RoundTrip: 420 * time.Microsecond, MTU: 1440}}, nil
	case "blog.network":
		return []overlay.Path{{To: m2, Hostname: "m2", Problem: "no handshake with m2", Fix: "open UDP port 7425"}}, nil
	}
	return nil, fs.ErrNotExist
}
