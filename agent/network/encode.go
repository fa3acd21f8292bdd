package network

import (
	"fmt"
	"strconv"

	"github.com/clusterd/clusterd/unit/lib/kvfile"
)

func (r Record) encode() []byte { return kvfile.Encode(r.fields) }

func decodeRecord(data []byte) (r Record, err error) {
	err = kvfile.Decode(data, r.fields)
	return r, err
}

func (r *Record) fields(c *kvfile.Codec) {
	kvfile.Text(c, "id", &r.ID)
	kvfile.Text(c, "name", &r.Name)
	kvfile.Int(c, "pid", &r.PID)
	kvfile.Custom(c, "start", func() []string { return []string{strconv.FormatUint(r.Start, 10)} }, func(l kvfile.Line) (err error) {
		r.Start, err = strconv.ParseUint(l.Text(), 10, 64)
		return err
	})
	kvfile.Parsed(c, "address", &r.Address, ParseAddress)
	kvfile.Text(c, "hardware", &r.Hardware)
	kvfile.List(c, "aliases", &r.Aliases)
	// The lines ipv6 and unaddressed belong to the port before it.
	if c.Writing() {
		for _, p := range r.Ports {
			kvfile.Each(c, "port", &[]Forward{p}, encodeForward, decodeForward)
			kvfile.Text(c, "ipv6", &p.IPv6)
			kvfile.Flag(c, "unaddressed", &p.Unaddressed)
		}
	} else if kvfile.Each(c, "port", &r.Ports, encodeForward, decodeForward); len(r.Ports) > 0 {
		kvfile.Text(c, "ipv6", &r.Ports[len(r.Ports)-1].IPv6)
		kvfile.Flag(c, "unaddressed", &r.Ports[len(r.Ports)-1].Unaddressed)
	}
	kvfile.Flag(c, "pending", &r.Pending)
	// So does a line overlay to the end before it.
	if c.Writing() {
		for _, e := range r.Endpoints {
			kvfile.Each(c, "end", &[]Endpoint{e}, encodeEndpoint, decodeEndpoint)
			kvfile.Flag(c, "overlay", &e.Overlay)
		}
	} else if kvfile.Each(c, "end", &r.Endpoints, encodeEndpoint, decodeEndpoint); len(r.Endpoints) > 0 {
		kvfile.Flag(c, "overlay", &r.Endpoints[len(r.Endpoints)-1].Overlay)
	}
	kvfile.Text(c, "host", &r.Host)
	kvfile.Text(c, "file", &r.File)
	kvfile.List(c, "way", &r.GatewayNames)
	kvfile.Text(c, "set", &r.Set)
	kvfile.Text(c, "unit", &r.Unit)
	r.flagForPrevious(c)
}

func encodeEndpoint(e Endpoint) []string {
	return append([]string{e.Network, e.Name, e.Address.String(), e.Gateway.String(), e.IPv6, e.Hardware}, e.Aliases...)
}

func decodeEndpoint(l kvfile.Line) (e Endpoint, err error) {
	v := l.Values
	if len(v) < 6 {
		return e, fmt.Errorf("end %q: want a network, its name, three addresses and a hardware address", v)
	}
	e = Endpoint{Network: v[0], Name: v[1], IPv6: v[4], Hardware: v[5]}
	if len(v) > 6 {
		e.Aliases = v[6:]
	}
	if e.Address, err = ParseAddress(v[2]); err == nil {
		e.Gateway, err = ParseAddress(v[3])
	}
	return e, err
}

func encodeForward(f Forward) []string {
	return []string{f.Address.String(), strconv.Itoa(int(f.Port)), f.Protocol, strconv.Itoa(int(f.Inside))}
}

func decodeForward(l kvfile.Line) (f Forward, err error) {
	v := l.Values
	if len(v) != 4 {
		return f, fmt.Errorf("port %q: want an address, a port, a protocol and a port", v)
	}
	if f.Address, err = ParseAddress(v[0]); err != nil {
		return f, err
	}
	port, err := strconv.ParseUint(v[1], 10, 16)
	if err != nil {
		return f, err
	}
	inside, err := strconv.ParseUint(v[3], 10, 16)
	f.Port, f.Protocol, f.Inside = uint16(port), v[2], uint16(inside)
	return f, err
}

func (s State) encode() []byte { return kvfile.Encode(s.fields) }

func decodeState(data []byte) (s State, err error) {
	err = kvfile.Decode(data, s.fields)
	return s, err
}

func (s *State) fields(c *kvfile.Codec) {
	kvfile.Parsed(c, "subnet", &s.Subnet, ParsePrefix)
	kvfile.Int(c, "mtu", &s.MTU)
	kvfile.Flag(c, "opened", &s.Opened)
	s.flagForPrevious(c)
	kvfile.List(c, "routers", &s.Routers)
	kvfile.Flag(c, "forward", &s.Forward)
	kvfile.Flag(c, "six", &s.Six)
}
