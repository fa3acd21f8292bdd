package network

import (
	"fmt"
	"strconv"

	"github.com/clusterd/clusterd/agent/kvfile"
)

func (r Record) encode() []byte {
	var w kvfile.Writer
	w.Text("id", r.ID)
	w.Text("name", r.Name)
	w.Int("pid", int64(r.PID))
	w.Put("start", strconv.FormatUint(r.Start, 10))
	w.Text("address", r.Address.String())
	w.Text("hardware", r.Hardware)
	w.Put("aliases", r.Aliases...)
	for _, p := range r.Ports {
		w.Put("port", p.Address.String(), strconv.Itoa(int(p.Port)), p.Protocol, strconv.Itoa(int(p.Inside)))
		w.Text("ipv6", p.IPv6) // of the port before it
	}
	w.Flag("pending", r.Pending)
	for _, e := range r.Ends {
		w.Put("end", append([]string{e.Network, e.Name, e.Address.String(), e.Gateway.String(), e.IPv6, e.Hardware}, e.Aliases...)...)
	}
	w.Text("host", r.Host)
	w.Text("file", r.File)
	w.Put("way", r.Way...)
	return w.Bytes()
}

func decodeRecord(data []byte) (r Record, err error) {
	err = kvfile.Read(data, func(l kvfile.Line) (err error) {
		switch l.Name {
		case "id":
			r.ID = l.Text()
		case "name":
			r.Name = l.Text()
		case "pid":
			var n int64
			n, err = l.Int()
			r.PID = int(n)
		case "start":
			r.Start, err = strconv.ParseUint(l.Text(), 10, 64)
		case "address":
			r.Address, err = ParseAddress(l.Text())
		case "hardware":
			r.Hardware = l.Text()
		case "aliases":
			r.Aliases = l.Values
		case "port":
			var f Forward
			f, err = decodeForward(l.Values)
			r.Ports = append(r.Ports, f)
		case "ipv6":
			if n := len(r.Ports); n > 0 {
				r.Ports[n-1].IPv6 = l.Text()
			}
		case "pending":
			r.Pending = true
		case "end":
			var e End
			e, err = decodeEnd(l.Values)
			r.Ends = append(r.Ends, e)
		case "host":
			r.Host = l.Text()
		case "file":
			r.File = l.Text()
		case "way":
			r.Way = l.Values
		}
		return err
	})
	return r, err
}

func decodeEnd(v []string) (e End, err error) {
	if len(v) < 6 {
		return e, fmt.Errorf("end %q: want a network, its name, three addresses and a hardware address", v)
	}
	e = End{Network: v[0], Name: v[1], IPv6: v[4], Hardware: v[5]}
	if len(v) > 6 {
		e.Aliases = v[6:]
	}
	if e.Address, err = ParseAddress(v[2]); err == nil {
		e.Gateway, err = ParseAddress(v[3])
	}
	return e, err
}

func decodeForward(v []string) (f Forward, err error) {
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

func (s State) encode() []byte {
	var w kvfile.Writer
	w.Text("subnet", s.Subnet.String())
	w.Int("mtu", int64(s.MTU))
	w.Flag("opened", s.Opened)
	w.Flag("marked", s.Marked)
	w.Put("routers", s.Routers...)
	w.Flag("forward", s.Forward)
	w.Flag("six", s.Six)
	return w.Bytes()
}

func decodeState(data []byte) (s State, err error) {
	err = kvfile.Read(data, func(l kvfile.Line) (err error) {
		switch l.Name {
		case "subnet":
			s.Subnet, err = ParsePrefix(l.Text())
		case "mtu":
			var n int64
			n, err = l.Int()
			s.MTU = int(n)
		case "opened":
			s.Opened = true
		case "marked":
			s.Marked = true
		case "routers":
			s.Routers = l.Values
		case "forward":
			s.Forward = true
		case "six":
			s.Six = true
		}
		return err
	})
	return s, err
}
