package network

import (
	"reflect"
	"testing"
	"time"

	"github.com/clusterd/clusterd/unit/lib/kvfile"
)

func TestRecordsComeBack(t *testing.T) {
	subnet, err := ParsePrefix("10.86.0.0/16")
	must(t, err)
	address, err := ParseAddress("10.86.0.2")
	must(t, err)
	whole := Record{
		ID: "abc", Name: "web", PID: 12, Start: 1 << 63, Address: address, Hardware: "02:42:0a:56:00:02",
		Aliases: []string{"a", "b"}, Ports: []Forward{{Address: address, Port: 8080, Protocol: "tcp", Inside: 80}, {Port: 53, Protocol: "udp", Inside: 53, IPv6: "::1"}},
		Set: "shop", Unit: "web.service", Pending: true, Host: "webhost", File: "/var/lib/nsrun/containers/web/hosts", GatewayNames: []string{"gw"},

		Endpoints: []Endpoint{{Network: "def", Name: "shop", Address: address, Gateway: address - 1, IPv6: "fd00::2", Hardware: "02:42:0a:56:00:02", Aliases: []string{"www"}}, {Address: address + 1, Overlay: true}, {Address: address + 2}},
	}
	named := Named{
		ID: "def", Name: "shop", Aliases: []string{"shop.network"}, Link: "nsrdef", Subnet: subnet, Gateway: subnet.Gateway(), Range: "10.86.1.0/24",
		Subnet6: "fd00::/64", Gateway6: "fd00::1", Internal: true, Ingress: true, Pending: true, MTU: 1400, Labels: []string{"a=b"}, Options: []string{"mtu=1400"}, Created: time.Unix(1e9, 7).UTC(),
		Blocks: []Prefix{subnet, {10 << 24, 21}},
	}
	state := State{Subnet: subnet, MTU: 1500, Opened: true, Routers: []string{"eth0", "eth1"}, Forward: true, Six: true}
	for _, v := range []reflect.Value{reflect.ValueOf(whole), reflect.ValueOf(state), reflect.ValueOf(named)} {
		for i := range v.NumField() {
			name := v.Type().Field(i).Name
			isStored := name != "Nets" && name != "Inbound" // networks have files of their own
			if isStored && v.Field(i).IsZero() {
				t.Errorf("%s is not tried", name)
			}
		}
	}
	if got, err := decodeRecord(whole.encode()); err != nil || !reflect.DeepEqual(got, whole) {
		t.Errorf("%v\ngot  %+v\nwant %+v", err, got, whole)
	}
	if got, err := decodeNamed(named.encode()); err != nil || !reflect.DeepEqual(got, named) {
		t.Errorf("%v\ngot  %+v\nwant %+v", err, got, named)
	}
	if got, err := decodeState(state.encode()); err != nil || !reflect.DeepEqual(got, state) {
		t.Errorf("%v, got %+v, want %+v", err, got, state)
	}
}

// TestStateOfTheFirstRelease: containers go on running while nsrun is replaced.
func TestStateOfTheFirstRelease(t *testing.T) {
	var w kvfile.Writer
	w.Put("subnet", "10.86.0.0/16")
	w.Put("mtu", "1500")
	w.Put("forward", "yes")
	got, err := decodeState(w.Bytes())
	if want := (State{Subnet: Subnets()[0], MTU: 1500, Forward: true}); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%v, got %+v, want %+v", err, got, want)
	}
	if got.Routed() != DropOthers {
		t.Error("the machine becomes a router for others by an upgrade")
	}
}
