package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime"
	"github.com/clusterd/clusterd/agent/runtime/store"
)

func podFlags(o *runOptions) []flag {
	return []flag{
		{long: "pod", text: text(&o.spec.Pod)},
		{long: "infra", set: boolean(&o.spec.Hold)},
		{long: "alias", text: list(&o.spec.Aliases)},
	}
}

// setUpPod puts the container into a pod, or makes it one.
func setUpPod(dir *runtime.Dir, o *runOptions) error {
	s := &o.spec
	switch {
	case s.Hold && s.Pod != "":
		return usageError{errors.New("--infra: a pod can't be in a pod; leave --pod out")}
	case s.Hold && !runtime.Root():
		return errors.New("--infra: pods need root; without it share the machine's network: --network=host")
	case s.Pod == "":
		return nil
	}
	given := func(flag string, is bool) error {
		if is {
			return usageError{fmt.Errorf("--%s: that setting belongs to the pod; write it where the pod is made: run --infra", flag)}
		}
		return nil
	}
	n := o.networking
	if err := errors.Join(
		given("publish", len(n.publish) > 0 || n.publishAll), given("network", s.Network != ""), given("ip", s.Bridge.Address+n.ip6 != ""),
		given("hostname", s.Hostname != ""), given("add-host", len(o.hosts) > 0), given("dns", len(s.Names.Servers)+len(s.Names.Search)+len(s.Names.Options) > 0),
		given("shm-size", o.shmSize != ""), given("ipc", s.IPC != ""), given("uts", s.HostUTS),
	); err != nil {
		return err
	}
	c, err := findPod(dir, s.Pod)
	if err != nil {
		return err
	}
	s.Pod, s.Network, s.IPC = c.Name, "container:"+c.Name, "container:"+c.Name
	if len(c.Volumes) > 0 { // each of a pod's containers has them
		o.volumesFrom = append(o.volumesFrom, c.Name)
	}
	return nil
}

// findPod finds a pod by its name, or by what units call it: shop.pod makes
// shop-pod.service.
func findPod(dir *runtime.Dir, name string) (*runtime.Container, error) {
	all, err := dir.List()
	if err != nil {
		return nil, err
	}
	file, isFile := strings.CutSuffix(name, ".pod")
	service := file + "-pod.service"
	var found *runtime.Container
	for _, c := range all {
		if c.Hold && (c.Name == name || slices.Contains(c.Aliases, name) || isFile && c.Unit == service) && (found == nil || c.Running()) {
			found = c
		}
	}
	switch {
	case found != nil && found.Running():
		return found, nil
	case isFile:
		return nil, fmt.Errorf("pod %s: not found; %s makes it", name, service)
	case found != nil:
		return nil, fmt.Errorf("pod %s: not running; start it first", name)
	}
	if c, err := dir.Get(name); err == nil {
		return nil, fmt.Errorf("%s: not a pod; share its namespaces with --network=container:%s and --ipc=container:%s", name, c.Name, c.Name)
	}
	return nil, fmt.Errorf("pod %s: not found; in a Quadlet file, name the pod's file in Pod=; otherwise make it: nsrun run --infra --name=%s", name, name)
}

// endWith ends the containers of a pod that is about to end, or has ended. systemd stops
// those that belong to units.
func (a *app) endWith(pod string, end func(name string) error) error {
	all, err := a.dir.List()
	if err != nil {
		return err
	}
	var errs []error
	for _, c := range all {
		if c.Pod == pod && c.Unit == "" && c.Running() {
			if err := end(c.Name); !errors.Is(err, store.ErrUnknown) {
				errs = append(errs, err)
			}
		}
	}
	return errors.Join(errs...)
}

// stopOne stops a container, and those that are in it if it is a pod.
func (a *app) stopOne(name string, stop func(name string) error) error {
	if c, err := a.dir.Get(name); err == nil && c.Hold {
		if err := a.endWith(c.Name, stop); err != nil {
			return err
		}
	}
	return stop(name)
}

func (a *app) killNow(name string) error { return a.dir.Kill(name, unix.SIGKILL) }

// cleanPods ends what is left of pods that a unit had.
func (a *app) cleanPods(own []*runtime.Container) (err error) {
	for _, c := range own {
		if c.Hold && !c.Running() {
			err = errors.Join(err, a.endWith(c.Name, a.killNow))
		}
	}
	return err
}
