package joined

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// Hook gives services their holders.
type Hook struct {
	hook.Nop
	UnitDir   string                        // where systemd reads units
	Nsrun     string                        // the program's path
	RunDir    string                        // nsrun's
	HostsFile func(container string) string // where nsrun keeps a container's /etc/hosts
}

// Needs has a service start in its holder's network.
func (h *Hook) Needs(u hook.Unit) (n hook.Needs) {
	if holder, ok := holderOf(u); ok {
		n.DropIn = holder.dropIn(h.HostsFile(holder.name))
	}
	return n
}

// Notify keeps the holder's file beside the service's. systemd loads both with one reload.
func (h *Hook) Notify(_ context.Context, e hook.Event, u hook.Unit) (err error) {
	if e != hook.Writing && e != hook.Starting && e != hook.Gone || u.Name.Type() != "service" {
		return nil
	}
	file := filepath.Join(h.UnitDir, holderName(u.Name)+".service")
	switch holder, joins := holderOf(u); {
	case e == hook.Starting && joins:
		err = h.endStray(holder.name)
	case e == hook.Writing && joins:
		err = atomicfile.WritePublic(file, holder.text(h.Nsrun))
	case e != hook.Starting:
		if err = os.Remove(file); errors.Is(err, fs.ErrNotExist) {
			return nil
		}
	}
	if err != nil {
		return fmt.Errorf("update %s, which holds the network of %s: %w", filepath.Base(file), u.Name, err)
	}
	return nil
}

// endStray kills a holder that is on an earlier slice of an overlay network, as after a restore.
// A restart of the service alone would keep its address; now systemd starts both again.
func (h *Hook) endStray(name string) error {
	dir, err := network.Open(h.RunDir)
	if err != nil {
		return err
	}
	moved := func(e network.Endpoint) bool {
		now, ok := dir.Overlays().Get(e.Name)
		return ok && e.Overlay && now.ID != e.Network
	}
	records, err := dir.Records()
	for _, r := range records {
		if r.Name != name || !slices.ContainsFunc(r.Endpoints, moved) {
			continue
		}
		if process, gone := (&store.Live{PID: r.PID, Start: r.Start}).Open(); gone == nil {
			err = errors.Join(err, unix.PidfdSendSignal(process, unix.SIGKILL, nil, 0), unix.Close(process))
		}
	}
	return err
}
