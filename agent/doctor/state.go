//go:build linux

package doctor

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/machine"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// dataDir is where clusterd keeps what makes this machine a member.
const dataDir = "/var/lib/clusterd"

// disks looks at where clusterd and containers write.
func disks(context.Context) []Finding {
	var found []Finding
	seen := map[unix.Fsid]bool{}
	for _, dir := range []string{dataDir, "/var/lib/nsrun", "/run", "/tmp"} {
		disk, err := machine.DiskOf(dir)
		if err != nil || disk.UsedBytes+disk.FreeBytes == 0 || seen[disk.ID] {
			continue
		}
		seen[disk.ID] = true
		found = append(found, spaceOf(dir, disk))
	}
	found = append(found, poolSupport()...)
	return append(found, partialCopies(store.New("/var/lib/nsrun", "/run/nsrun"))...)
}

// spaceOf judges a disk by the scarcer of its bytes and its inodes.
func spaceOf(dir string, disk machine.Disk) Finding {
	f := room(dir, disk.Used())
	if disk.LacksInodes() {
		f.Is += " (inodes)"
	}
	return f
}

func room(dir string, used float64) Finding {
	f := Finding{About: "disk", Grade: Good, Is: fmt.Sprintf("%s: %.0f%% used", dir, used*100)}
	if used >= 0.8 {
		f.Grade, f.Fix = Doubt, "free disk space: "+phrase.FreeImages
	}
	if used >= 0.95 {
		f.Grade = Bad
	}
	return f
}

func certificates(context.Context) []Finding {
	return certificatesIn(pki.Dir{Path: filepath.Join(dataDir, "pki")}, time.Now())
}

func certificatesIn(dir pki.Dir, now time.Time) []Finding {
	cert, err := dir.Certificate(pki.MachineCertificate)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return []Finding{{About: "cluster", Grade: Doubt, Is: "this machine is in no cluster", Fix: "clusterd init makes one, clusterd join TOKEN joins one"}}
	case errors.Is(err, fs.ErrPermission):
		return []Finding{{About: "certificate", Grade: Doubt, Is: err.Error(), Fix: "run the check as root"}}
	case err != nil:
		return []Finding{damaged(dir.File(pki.MachineCertificate), err)}
	}
	authority, err := dir.Certificate(pki.CACertificate)
	if err != nil {
		return []Finding{damaged(dir.File(pki.CACertificate), err)}
	}
	return []Finding{lasts(cert.NotBefore, cert.NotAfter, now, dir.Has(pki.CAKey), pki.IsWorker(cert)), authorityLasts(authority.NotBefore, authority.NotAfter, now)}
}

func damaged(file string, err error) Finding {
	return Finding{About: "certificate", Grade: Bad, Is: fmt.Sprintf("%s: %v", file, err),
		Fix: "put a copy of the file back; or stop clusterd, delete " + dataDir + " and run clusterd join --replace TOKEN, which discards this machine's volumes"}
}

// lasts judges a machine's certificate by its times. clusterd renews it when a third is left.
// A control machine can do that at any time; others need a token once it has expired.
func lasts(from, to, now time.Time, control, worker bool) Finding {
	const renews = "set this machine's clock if it is wrong; otherwise clusterd renews it while it runs: systemctl start clusterd, and see journalctl -u clusterd"
	f := Finding{About: "certificate", Grade: Good, Is: "valid until " + to.UTC().Format(time.DateOnly)}
	switch left := to.Sub(now); {
	case now.Before(from):
		f.Grade, f.Is, f.Fix = Bad, "valid only from "+from.UTC().Format(time.RFC3339)+" on", renews
	case left <= 0:
		f.Grade, f.Is, f.Fix = Bad, "expired on "+to.UTC().Format(time.DateOnly), renews
		if !control {
			f.Fix = "if this machine's clock is right, " + pki.RenewWithToken(worker)
		}
	case left < to.Sub(from)/4:
		f.Grade, f.Fix = Doubt, "it should have been renewed; see journalctl -u clusterd"
	}
	return f
}

// authorityLasts judges the cluster's authority, which only a rotation of the keys renews.
func authorityLasts(from, to, now time.Time) Finding {
	const anew = "set this machine's clock if it is wrong; otherwise move the units to a new cluster: clusterctl help security"
	const inTime = "set this machine's clock if it is wrong; otherwise replace the cluster's keys: clusterctl machine rotate-keys"
	f := Finding{About: "authority", Grade: Good, Is: "valid until " + to.UTC().Format(time.DateOnly)}
	switch {
	case now.Before(from) || now.After(to):
		f.Grade, f.Is, f.Fix = Bad, "valid only from "+from.UTC().Format(time.DateOnly)+" to "+to.UTC().Format(time.DateOnly), anew
	case to.Sub(now) < pki.Validity:
		f.Grade = Doubt
		f.Fix = inTime
	}
	return f
}

// ports tries to reach what the machine needs of others.
func ports(ctx context.Context, reach []string) []Finding {
	if len(reach) == 0 {
		return nil
	}
	var (
		trying sync.WaitGroup
		errs   = make([]error, len(reach))
		dialer = net.Dialer{Timeout: 2 * time.Second}
	)
	for i, address := range reach {
		trying.Go(func() {
			conn, err := dialer.DialContext(ctx, "tcp", address)
			if errs[i] = err; err == nil {
				conn.Close()
			}
		})
	}
	trying.Wait()
	var found []Finding
	for i, err := range errs {
		if err != nil {
			found = append(found, Finding{About: "network", Grade: Bad, Is: unreached(reach[i], err),
				Fix: "open that port to this machine, see clusterctl help firewalls; or start clusterd there, if it is off"})
		}
	}
	if len(found) == 0 {
		return []Finding{{About: "network", Grade: Good, Is: fmt.Sprintf("%d ports of other machines answer", len(reach))}}
	}
	return found
}

func unreached(address string, err error) string {
	var why *net.OpError
	if errors.As(err, &why) {
		err = why.Err
	}
	return address + " doesn't answer: " + strings.TrimPrefix(err.Error(), "connect: ")
}
