package unmanaged

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
	"github.com/clusterd/clusterd/unit/lib/kvfile"
)

// reloadMax is the longest that a manager may hold up a container's start.
const reloadMax = 10 * time.Second

// manager is a program that configures links.
type manager struct {
	name       string // of its service
	file, text string // below /run
	reload     []string
}

func managers() []manager {
	links := []string{network.CablePrefix + "*", "nsr*", network.OverlayLinkPrefix + "*", "clusterd*"}
	return []manager{{
		name: "systemd-networkd", file: "systemd/network/00-nsrun.network",
		text:   "[Match]\nName=" + strings.Join(links, " ") + "\n\n[Link]\nUnmanaged=yes\n",
		reload: []string{"networkctl", "reload"},
	}, {
		name: "NetworkManager", file: "NetworkManager/conf.d/00-nsrun.conf",
		text:   "[device-nsrun]\nmatch-device=interface-name:" + strings.Join(links, ",interface-name:") + "\nmanaged=false\n",
		reload: []string{"nmcli", "general", "reload", "conf"},
	}}
}

// Mark must come before a link is made. It writes the files, also for a manager that starts
// later, and has a running one read them. After the first call in a boot, it only reads.
func Mark() error {
	if !network.UnderSystemd() {
		return nil
	}
	return mark("/run", execute)
}

func mark(run string, execute func(argv []string) error) error {
	// After a boot many containers start at once, and all must wait for the reload.
	unlock, err := kvfile.Lock(filepath.Join(run, lockFile), unix.O_RDONLY|unix.O_CREAT, unix.LOCK_EX)
	if err != nil {
		return fmt.Errorf("mark containers' links as unmanaged: %w", err)
	}
	defer unlock()
	for _, m := range managers() {
		if failure := m.tell(run, execute); failure != nil {
			err = errors.Join(err, fmt.Errorf("tell %s to leave containers' links alone: %w", m.name, failure))
		}
	}
	return err
}

const lockFile = "nsrun-unmanaged.lock"

func (m manager) tell(run string, execute func(argv []string) error) error {
	file := filepath.Join(run, m.file)
	if old, err := os.ReadFile(file); err == nil && string(old) == m.text {
		return nil
	}
	if err := makePublicDir(filepath.Dir(file)); err != nil {
		return err
	}
	if err := atomicfile.WritePublic(file, []byte(m.text)); err != nil {
		return err
	}
	// A call by D-Bus would start a manager that is stopped. systemd keeps this link while a unit runs.
	if _, err := os.Lstat(filepath.Join(run, "systemd/units/invocation:"+m.name+".service")); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err := execute(m.reload); err != nil {
		return fmt.Errorf("%w; run: %s", err, strings.Join(m.reload, " "))
	}
	return nil
}

// makePublicDir is MkdirAll whatever the umask: systemd-networkd doesn't run as root.
func makePublicDir(dir string) error {
	if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return errors.Join(makePublicDir(filepath.Dir(dir)), os.MkdirAll(dir, 0o755), os.Chmod(dir, 0o755))
}

func execute(argv []string) error {
	ctx, cancel := context.WithTimeout(context.Background(), reloadMax)
	defer cancel()
	if out, err := exec.CommandContext(ctx, argv[0], argv[1:]...).CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, strings.TrimSpace(string(out)))
	}
	return nil
}
