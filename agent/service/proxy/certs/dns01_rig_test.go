package certs

import (
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/service/proxy/dns01"
	"github.com/clusterd/clusterd/functional/harness/bind"
	"github.com/clusterd/clusterd/functional/harness/pebble"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/secret"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// dnsRig adds a name server, and an ACME server that asks it. Only the names of ports.test have addresses.
type dnsRig struct {
	*rig
	names    *bind.Server
	acme     *pebble.Server
	settings ingress.ACME
	dns01    ingress.DNS01
	revision uint64
	config   dns01.Config
}

func (r *rig) nameServer(zones map[string]string) *bind.Server {
	free, err := net.Listen("tcp", "127.0.0.1:0")
	r.must(err)
	free.Close()
	return bind.Start(r.T, bind.Options{Bin: "../../../../bin", Address: free.Addr().String(),
		Zones: zones, ReadOnly: "fixed.test"})
}

func (r *rig) withDNS(lifetime time.Duration) *dnsRig {
	d := &dnsRig{rig: r}
	d.names = r.nameServer(map[string]string{
		"example.test": "*.balanced CNAME balancer.fixed.test.\n_acme-challenge.loop CNAME _acme-challenge.loop",
		"fixed.test":   "_acme-challenge.shop CNAME shop.acme.test.\nbalancer A 192.0.2.1",
		"acme.test":    "",
		"ports.test":   "* A 127.0.0.1",
	})
	d.acme, d.settings = r.pebbleWith(pebble.Options{Resolver: d.names.Address, Target: "127.0.0.1", Lifetime: lifetime})
	d.dns01 = ingress.DNS01{Provider: ingress.DNSProvider("rfc2136:" + d.names.Address), Secret: "dns"}
	d.config.Resolvers = []string{d.names.Address}
	return d
}

func (d *dnsRig) proxy() *proxy {
	return d.rig.proxy(d.TempDir(), func(p *proxy) { p.config.dns01 = d.config })
}

func (d *dnsRig) setSecret(value string) {
	box, err := secret.BoxOf(d.handlers.Authority)
	d.must(err)
	d.revision++
	d.put(registry.SealedKey("dns", d.revision), &registry.Sealed{Text: box.Seal("dns", d.revision, []byte(value))})
	d.put(registry.SecretKey("dns"), &registry.Secret{Revision: d.revision})
}

// route publishes the hosts together with the present settings and secret.
func (d *dnsRig) route(names ...route.Host) {
	t := &ingress.Table{ACME: d.settings, DNS01: new(d.dns01), DNS01Revision: d.revision}
	for _, name := range slices.Sorted(slices.Values(names)) {
		t.Hosts = append(t.Hosts, ingress.Host{Name: name})
	}
	d.table.Store(t)
	for _, p := range d.proxies {
		p.Update(t)
	}
}

// problem waits until a host's problem has all these parts.
func (d *dnsRig) problem(p *proxy, name route.Host, parts ...string) (text string) {
	d.Helper()
	d.eventually(fmt.Sprintf("the problem of %s has %q", name, parts), func() bool {
		text = p.Problems()[name]
		return !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(text, part) })
	})
	return text
}

// wantCleaned checks that a name has had so many TXT records, and has none now.
func (d *dnsRig) wantCleaned(name string, made int) {
	d.Helper()
	left := d.names.TXT(name)
	if added := d.names.Added(name); len(left) > 0 || added != made {
		d.Errorf("%s has had %d records, want %d; it still has %q", name, added, made, left)
	}
}

func (d *dnsRig) wantOrders(want int) {
	d.Helper()
	if got := d.acme.Orders(); got != want {
		d.Errorf("%d orders, want %d", got, want)
	}
}

func (d *dnsRig) script(text string) ingress.DNSProvider {
	path := d.TempDir() + "/dns-hook"
	d.must(os.WriteFile(path, []byte("#!/bin/sh\n"+text+"\n"), 0o755))
	return ingress.DNSProvider(path)
}

// onlyTCP returns an address that leads to the name server by TCP, and has no port for UDP.
func (d *dnsRig) onlyTCP() string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	d.must(err)
	d.Cleanup(func() { listener.Close() })
	forward := func(client net.Conn) {
		defer client.Close()
		server, err := net.Dial("tcp", d.names.Address)
		if err != nil {
			return
		}
		defer server.Close()
		go func() { _, _ = io.Copy(client, server) }()
		_, _ = io.Copy(server, client)
	}
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go forward(client)
		}
	}()
	return listener.Addr().String()
}
