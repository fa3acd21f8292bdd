package doctor

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/machine"
	"github.com/clusterd/clusterd/registry/pki"
)

// dataDir is where clusterd keeps what makes this machine a member.
const dataDir = "/var/lib/clusterd"

// daemon passes on what clusterd has told systemd about itself, if that is trouble. It needs
// no registry, which may be what is missing.
func daemon(ctx context.Context) []Finding {
	out, _ := exec.CommandContext(ctx, "systemctl", "show", "--value", "--property=StatusText", "clusterd.service").Output() // see systemd
	return statusOf(strings.TrimSpace(string(out)))
}

func statusOf(status string) []Finding {
	if _, why, down := strings.Cut(status, "its etcd member is down: "); down {
		return []Finding{{About: "etcd", Grade: Bad, Is: "this machine's member is down: " + why, Fix: "see clusterctl help registry"}}
	}
	if strings.HasPrefix(status, "a clone: ") {
		is, fix, _ := strings.Cut(status, "; ")
		return []Finding{{About: "cluster", Grade: Bad, Is: is, Fix: fix}}
	}
	return nil
}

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
		found = append(found, room(dir, disk.Used()))
	}
	return found
}

func room(dir string, used float64) Finding {
	f := Finding{About: "disk", Grade: Good, Is: fmt.Sprintf("%s: %.0f%% used", dir, used*100)}
	if used >= 0.8 {
		f.Grade, f.Fix = Doubt, "make room: nsrun system prune removes images that nothing needs"
	}
	if used >= 0.95 {
		f.Grade = Bad
	}
	return f
}

func certificate() Finding {
	file := pki.Dir{Path: filepath.Join(dataDir, "pki")}.File(pki.MachineCertificate)
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return Finding{About: "cluster", Grade: Doubt, Is: "this machine is in none", Fix: "clusterd init makes one, clusterd join TOKEN goes into one"}
	}
	if err != nil {
		return Finding{About: "certificate", Grade: Doubt, Is: err.Error(), Fix: "look as root"}
	}
	block, _ := pem.Decode(text)
	if block == nil {
		return damaged(file, errors.New("no certificate in it"))
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return damaged(file, err)
	}
	return lasts(cert.NotBefore, cert.NotAfter, time.Now())
}

func damaged(file string, err error) Finding {
	return Finding{About: "certificate", Grade: Bad, Is: fmt.Sprintf("%s: %v", file, err), Fix: "let the machine join again: clusterd join TOKEN"}
}

// lasts judges a certificate by its times. clusterd renews it when a third is left.
func lasts(from, to, now time.Time) Finding {
	f := Finding{About: "certificate", Grade: Good, Is: "good until " + to.UTC().Format(time.DateOnly)}
	switch left := to.Sub(now); {
	case now.Before(from):
		f.Grade, f.Is, f.Fix = Bad, "good only from "+from.UTC().Format(time.RFC3339)+" on", "set this machine's clock"
	case left <= 0:
		f.Grade, f.Is, f.Fix = Bad, "ended on "+to.UTC().Format(time.DateOnly), "let the machine join again: clusterd join TOKEN"
	case left < to.Sub(from)/4:
		f.Grade, f.Fix = Doubt, "it should have been renewed; see journalctl -u clusterd"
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
				Fix: "let machines reach each other at TCP 7421 to 7424 and UDP 7424, in firewalls too; or start clusterd there, if it is off"})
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
