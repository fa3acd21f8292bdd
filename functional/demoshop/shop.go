package demoshop

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/functional/harness/customers"
	"github.com/clusterd/clusterd/functional/lab"
)

const (
	// Volume has the database's files.
	Volume  = "shop_data"
	address = "10.77.0.100"
	// waitMax bounds each wait. It is twice the limit for an outage, which leaves room for a busy host.
	waitMax = 2 * OutageMax
	// steadyOrders take the customers three seconds or more: longer than a round of replication.
	steadyOrders  = 48
	customerCount = 4
	orderTimeout  = 10 * time.Second
)

// Load is that of the shop's customers.
func Load() customers.Load {
	return customers.Load{Customers: customerCount, Pause: 250 * time.Millisecond}
}

// Config says where the shop runs. All fields but At are required.
type Config struct {
	Lab        *lab.Lab
	Clusterctl string // the program's path
	File       string // the compose file's path
	// Versions is how many versions of the shop get an image.
	Versions int
	// Terminal gets the commands that a user would type, and their output.
	Terminal io.Writer
	// At is the machine's address that customers call; empty: a floating address.
	At string
}

// Shop is the running shop. Only one of its methods may run at a time.
type Shop struct {
	config  Config
	site    customers.Site
	version int
	// released are the orders of the releases, which no power cut may lose either.
	released []customers.Order
}

// Open makes the images, enables the ingress, and starts version 1.
func Open(ctx context.Context, config Config) (*Shop, error) {
	s := &Shop{config: config, version: 1}
	if err := pushImages(ctx, config.Lab, config.Versions); err != nil {
		return nil, fmt.Errorf("push the shop's images: %w", err)
	}
	enable := []string{"ingress", "enable"}
	if config.At == "" {
		enable, config.At = append(enable, "--address", address+"/24"), address
	}
	if err := s.show(ctx, nil, enable...); err != nil {
		return nil, err
	}
	if err := s.show(ctx, nil, "apply", "--yes", config.File); err != nil {
		return nil, err
	}
	root, err := s.output(ctx, "ingress", "ca", "--domains", "example.org")
	if err != nil {
		return nil, err
	}
	s.site = customers.Site{Lab: config.Lab, Address: config.At, URL: "https://shop.example.org/orders", RootPEM: root, Timeout: orderTimeout}
	_, err = s.storedOrders(ctx)
	return s, err
}

// Customers begins to place orders.
func (s *Shop) Customers(ctx context.Context) *customers.Crowd { return s.site.Start(ctx, Load()) }

// awaitConfirmed waits until the last count orders were all sent from now on, and confirmed.
func awaitConfirmed(ctx context.Context, c *customers.Crowd, count int) error {
	since := time.Now()
	return await(ctx, fmt.Sprintf("%d orders in a row are confirmed", count), func() error { return c.Steady(count, since) })
}

// Release applies the next version while customers place orders.
func (s *Shop) Release(ctx context.Context) (Release, error) {
	c := s.Customers(ctx)
	defer c.Stop()
	if err := awaitConfirmed(ctx, c, customerCount); err != nil {
		return Release{}, fmt.Errorf("before the release: %w", err)
	}
	s.version++
	begun := time.Now()
	if err := s.show(ctx, []string{fmt.Sprint("SHOP_VERSION=", s.version)}, "apply", "--yes", s.config.File); err != nil {
		return Release{}, err
	}
	took := time.Since(begun)
	if err := awaitConfirmed(ctx, c, customerCount); err != nil {
		return Release{}, fmt.Errorf("after the release: %w", err)
	}
	// A shop that has just started or moved may fail its first orders; that is not the release's doing.
	orders := slices.DeleteFunc(c.Stop(), func(o customers.Order) bool { return o.Err != nil && o.Answered.Before(begun) })
	s.released = append(s.released, orders...)
	return summarizeRelease(orders, took), nil
}

// Database waits until the database has a standby that is in sync, and returns the database's machine.
func (s *Shop) Database(ctx context.Context) (machine string, err error) {
	err = await(ctx, Volume+" has a standby that is in sync", func() error {
		listed, err := s.output(ctx, "volume", "list", "-o", "json")
		if err != nil {
			return err
		}
		var volumes []struct {
			Name, Hostname string
			Replication    struct{ Standbys []struct{ InSync bool } }
		}
		if err := json.Unmarshal([]byte(listed), &volumes); err != nil {
			return err
		}
		for _, v := range volumes {
			if standbys := v.Replication.Standbys; v.Name == Volume && len(standbys) == 1 && standbys[0].InSync {
				machine = v.Hostname
				return nil
			}
		}
		return fmt.Errorf("the volumes are %+v", volumes)
	})
	return machine, err
}

// CutPower turns a machine off while customers place orders, and waits until their orders are
// confirmed again. It gives the cluster no command, and leaves the machine off.
func (s *Shop) CutPower(ctx context.Context, machine string) (PowerCut, error) {
	return s.lose(ctx, machine, "kill", s.config.Lab.Kill)
}

// Partition is CutPower, but the machine only loses the other machines. Customers still reach it.
func (s *Shop) Partition(ctx context.Context, machine string) (PowerCut, error) {
	return s.lose(ctx, machine, "partition", func(m string) error { return s.config.Lab.Partition(m) })
}

// lose makes a fault, which clusterctl lab knows by the verb.
func (s *Shop) lose(ctx context.Context, machine, verb string, fault func(machine string) error) (PowerCut, error) {
	c := s.Customers(ctx)
	defer c.Stop()
	if err := awaitConfirmed(ctx, c, steadyOrders); err != nil {
		return PowerCut{}, fmt.Errorf("before lab %s %s: %w", verb, machine, err)
	}
	fmt.Fprintln(s.config.Terminal, "$", s.config.Clusterctl, "lab", verb, machine)
	cut := time.Now()
	if err := fault(machine); err != nil {
		return PowerCut{}, err
	}
	if err := awaitConfirmed(ctx, c, steadyOrders); err != nil {
		return PowerCut{}, fmt.Errorf("after lab %s %s: %w", verb, machine, err)
	}
	orders := append(s.released, c.Stop()...)
	s.released = nil
	stored, err := s.storedOrders(ctx)
	return summarizePowerCut(orders, cut, stored), err
}

// storedOrders returns the IDs in the database.
func (s *Shop) storedOrders(ctx context.Context) (ids []string, err error) {
	err = await(ctx, "the shop lists its orders", func() error {
		ids, err = s.site.Stored(ctx, "")
		return err
	})
	return ids, err
}

func (s *Shop) command(ctx context.Context, args []string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, s.config.Clusterctl, args...)
	cmd.Env = append(os.Environ(), "CLUSTERD_LAB="+s.config.Lab.Name())
	return cmd
}

// show runs clusterctl on the terminal, with more variables.
func (s *Shop) show(ctx context.Context, env []string, args ...string) error {
	cmd := s.command(ctx, args)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(cmd.Env, env...), s.config.Terminal, s.config.Terminal
	line := strings.Join(append(env, cmd.Args...), " ")
	fmt.Fprintln(s.config.Terminal, "$", line)
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s: %w", line, err)
	}
	return nil
}

// output runs clusterctl, and returns what it printed.
func (s *Shop) output(ctx context.Context, args ...string) (string, error) {
	var stderr bytes.Buffer
	cmd := s.command(ctx, args)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", cmd, err, &stderr)
	}
	return string(out), nil
}

// await polls until look returns nil.
func await(ctx context.Context, what string, look func() error) error {
	for deadline := time.Now().Add(waitMax); ; time.Sleep(200 * time.Millisecond) {
		err := look()
		switch {
		case err == nil:
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case time.Now().After(deadline):
			return fmt.Errorf("not within %v: %s; last seen: %w", waitMax, what, err)
		}
	}
}
