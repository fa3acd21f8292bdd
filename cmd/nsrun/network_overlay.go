package main

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/runtime"
)

// driverOverlay is the driver of networks that a cluster makes.
const driverOverlay = "overlay"

// overlayWait is how long an overlay network may take to reach this machine.
const overlayWait = time.Minute

// find returns a network by any of its names. An overlay network comes first: the bridge
// network that its file once described may still be defined.
func (ns namedNetworks) find(name string) (network.Named, error) {
	if n, ok := network.Overlays.Get(name); ok {
		return n, nil
	}
	n, err := ns.definitions().Find(name)
	if errors.Is(err, network.ErrNoNetwork) {
		if n, err := network.Overlays.Find(name); err == nil { // by its id
			return n, nil
		}
	}
	return n, err
}

// awaitOverlay is network create for the unit of an overlay network. The cluster makes the
// network; the unit's members start when it is here.
func (ns namedNetworks) awaitOverlay(name string) error {
	const instead = "write Driver=overlay in a .network file, and apply it with clusterctl"
	service := ownUnit()
	if file, _ := strings.CutSuffix(name, ".network"); service != unitOfNetwork(file) || file == name {
		return usageError{errors.New("--driver=overlay: only a cluster makes overlay networks; " + instead)}
	}
	if _, err := os.Stat(clusterRunDir); err != nil {
		return errors.New("--driver=overlay: clusterd doesn't run on this machine, and only a cluster makes overlay networks; start clusterd, or use Driver=bridge")
	}
	n, err := network.Overlays.Await(name, overlayWait, func(works bool) bool { return works && isHeld(name) })
	if err != nil {
		return err
	}
	fmt.Fprintln(ns.stdout, n.ID)
	return ns.dropAlias(name)
}

// isHeld says whether clusterd keeps this machine on an overlay network. The network's definition
// follows a moment later: when the last member is replaced, the old one may be about to go.
func isHeld(name string) bool {
	_, err := os.Stat(clusterRunDir + "/networks/" + name)
	return err == nil && strings.HasSuffix(name, ".network")
}

// findToJoin is find for a container that starts. It waits for a definition that is on its way.
func (ns namedNetworks) findToJoin(name string) (network.Named, error) {
	if _, err := network.Overlays.Await(name, overlayWait, func(works bool) bool { return works || !isHeld(name) }); err != nil {
		return network.Named{}, err
	}
	return ns.find(name)
}

// dropAlias takes a file's name from the bridge network that the file described before. Otherwise
// a container would silently get that network whenever the overlay network is missing.
func (ns namedNetworks) dropAlias(file string) error {
	d, err := network.Open(network.RunDir)
	if err != nil {
		return err
	}
	unlock, err := d.Lock()
	if err != nil {
		return err
	}
	defer unlock()
	old, err := ns.definitions().Find(file)
	if err != nil || !slices.Contains(old.Aliases, file) {
		return nil // the usual case
	}
	old.Aliases = slices.DeleteFunc(old.Aliases, func(alias string) bool { return alias == file })
	return ns.definitions().Put(old)
}

// clusterRunDir is there on a machine of a cluster.
const clusterRunDir = "/run/clusterd"

// unitOfNetwork is the service of the file STEM.network. (Package unit would slow down every start.)
func unitOfNetwork(stem string) string {
	if prefix, instance, ok := strings.Cut(stem, "@"); ok {
		return prefix + "-network@" + instance + ".service"
	}
	return stem + "-network.service"
}

// checkOverlay refuses what a container on the overlay network n can't have.
func (o *runOptions) checkOverlay(n network.Named, j *runtime.Join) error {
	switch {
	case j.Address != "" || j.IPv6 != "":
		return usageError{fmt.Errorf("network %s: an address on an overlay network depends on the machine, so it can't be chosen; leave IP= or --ip out, and use the container's name, which has a fixed service address", n.Name)}
	case len(o.spec.Names.Servers) > 0:
		return usageError{fmt.Errorf("network %s: only the cluster's name server knows the names on an overlay network; leave DNS= or --dns out: it asks the machine's name servers for other names", n.Name)}
	}
	if _, err := os.Stat(network.NamesFile); err != nil {
		return fmt.Errorf("network %s: its names come from this machine's name server, which is stopped; start it: systemctl start clusterd-names.socket", n.Name)
	}
	j.Overlay = true
	return nil
}
