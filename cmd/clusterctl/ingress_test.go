package main

import (
	"github.com/rogpeppe/go-internal/testscript"

	"github.com/clusterd/clusterd/registry"
)

// upgrade gives machines the addresses and the metadata that the ingress needs.
func upgrade(ts *testscript.TestScript, _ bool, hosts []string) {
	for _, host := range hosts {
		address := "10.0.0." + host[1:]
		clusterOf(ts).putMachine(map[string]registry.MachineID{"m1": m1, "m2": m2}[host], &registry.Machine{
			Version: 1, Hostname: host, Address: address, Addresses: []string{address + "/24"}, Software: "2",
			Metadata: map[string]string{"hostname": host},
		})
	}
}
