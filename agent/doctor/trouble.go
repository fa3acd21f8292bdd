//go:build linux

package doctor

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"strings"

	"github.com/clusterd/clusterd/agent/service"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// troubleFile is the same with any RunDir=, because doctor doesn't read clusterd's settings.
const troubleFile = "/run/clusterd/trouble.json"

// trouble is what a status line of clusterd means: systemd keeps one string for a service,
// and no fields. It holds only while systemd shows that line, so nobody has to remove it.
type trouble struct {
	Status  string  `json:"status"`
	Finding Finding `json:"finding"`
}

// SaveTrouble makes doctor report f while status is clusterd's status line.
func SaveTrouble(status string, f Finding) error { return trouble{status, f}.save(troubleFile) }

func (t trouble) save(path string) error {
	text, err := json.Marshal(t)
	if err != nil {
		return err
	}
	return atomicfile.WritePublic(path, text)
}

// MemberDown is the finding for an etcd member that doesn't run.
func MemberDown(why string) Finding {
	return Finding{About: "etcd", Grade: Bad, Is: "this machine's member is down: " + why, Fix: "see clusterctl help cluster-store"}
}

// LockedOut is the finding for a machine that has missed a rotation of the cluster's keys.
func LockedOut(worker bool) Finding {
	const is = "the control machines have other keys of this cluster than this machine, so it is locked out"
	return Finding{About: "cluster", Grade: Bad, Is: is, Fix: pki.RejoinAdvice(worker)}
}

// Clone is the finding for a machine that has the identity of another.
func Clone(is, fix string) Finding { return Finding{About: "cluster", Grade: Bad, Is: is, Fix: fix} }

// daemon passes on clusterd's own trouble. It needs no registry, which may be what is missing.
func daemon(ctx context.Context) []Finding {
	out, _ := exec.CommandContext(ctx, "systemctl", "show", "--value", "--property=StatusText", service.Daemon().ServiceName()).Output() // see systemd
	return troubleOf(troubleFile, strings.TrimSpace(string(out)))
}

func troubleOf(path, status string) []Finding {
	var saved trouble
	if text, err := os.ReadFile(path); err == nil && json.Unmarshal(text, &saved) == nil && saved.Status == status {
		return []Finding{saved.Finding}
	}
	return nil
}
