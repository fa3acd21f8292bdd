package pathtest

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/linux/kernelwatch"
	"github.com/clusterd/clusterd/agent/network/firewall"
	"github.com/clusterd/clusterd/registry/network/reach"
)

// The verbs of [Serve].
const (
	VerbMeasure   = "measure"   // talk to [Ask]
	VerbSubscribe = "subscribe" // the input is a netlink socket, which is to get the events of nftables
)

// Order says what to measure.
type Order struct {
	Address          netip.Addr // this machine's
	Private          netip.Addr // what NAT translates Address to; zero: nothing
	Cluster, Ingress []firewall.Port
	Peer             netip.AddrPort  // a TCP port of another machine; zero: the cluster has no other
	Backends         []firewall.Port // at which the proxies of other machines call units, outside of the tunnel

	// These are the ports of TCP routes. A firewall may admit only the callers of a guarded one.
	PublicTCP, GuardedTCP []firewall.Port

	// The rest is what the calls to Peer have shown.
	SeenAs     netip.Addr // their source after NAT; zero: Address, or that of an interface
	Unknown    bool       // Peer doesn't find this machine at Address
	LosesLarge bool       // only small packets pass
}

// ArrivesAt is the destination of other machines' packets, as this machine sees them.
func (o Order) ArrivesAt() netip.Addr { return cmp.Or(o.Private, o.Address) }

// Witness has another machine call this one.
type Witness func(reach.Callback) (reach.Called, error)

// output is a line from Serve: a request for the witness, or else the report.
type output struct {
	Callback *reach.Callback
	Report   reach.Report
}

// testimony is what the witness has returned.
type testimony struct {
	Called reach.Called
	Error  string
}

// Ask gives an order to a process that runs [Serve], and returns its report.
func Ask(to io.Writer, from io.Reader, o Order, witness Witness) (reach.Report, error) {
	encoder, decoder := json.NewEncoder(to), json.NewDecoder(from)
	err := encoder.Encode(o)
	for err == nil {
		var line output
		if err := decoder.Decode(&line); err != nil || line.Callback == nil {
			return line.Report, err
		}
		var t testimony
		if t.Called, err = witness(*line.Callback); err != nil {
			t.Error = err.Error()
		}
		err = encoder.Encode(t)
	}
	return reach.Report{}, err
}

// Serve carries out a verb.
func Serve(ctx context.Context, verb string, in *os.File, out io.Writer) error {
	if verb == VerbSubscribe {
		return kernelwatch.Join(in, unix.NFNLGRP_NFTABLES)
	}
	if verb != VerbMeasure {
		return fmt.Errorf("paths %s: no such verb; use clusterctl doctor", verb)
	}
	encoder, decoder := json.NewEncoder(out), json.NewDecoder(in)
	var o Order
	if err := decoder.Decode(&o); err != nil {
		return fmt.Errorf("read the order: %w", err)
	}
	found := measure(ctx, o, func(c reach.Callback) (reach.Called, error) {
		var t testimony
		err := errors.Join(encoder.Encode(output{Callback: &c}), decoder.Decode(&t))
		if t.Error != "" {
			err = errors.New(t.Error)
		}
		return t.Called, err
	})
	return encoder.Encode(output{Report: found.report()})
}
