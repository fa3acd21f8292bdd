package cli

import (
	"context"
	"crypto/x509"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/keptbackup"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/expiry"
)

// warnOfExpiry warns if the certificate with which endpoints are called ends soon. The cluster refuses one
// that has ended, with the same advice.
func (p *Program) warnOfExpiry(cert *x509.Certificate, endpoints []string) {
	isUsed := slices.ContainsFunc(endpoints, func(e string) bool { return strings.HasPrefix(e, "https://") })
	now := time.Now()
	own, isPerson := expiry.OfCertificate(cert)
	endsSoon := isPerson && own.IsDue(now) && !own.IsExpired(now)
	if isUsed && endsSoon {
		p.Warn(own.Message(now))
	}
}

// deleteEndedBackups deletes the backups of upgrades whose time is over, if their cluster has answered this
// command and its registry works. While a cluster is lost, its backups are needed.
func (t *tracker) deleteEndedBackups(client *api.Client) {
	t.mu.Lock()
	cluster := t.memory.Cluster
	hasAnswered := t.hasAnswered
	t.mu.Unlock()
	if !hasAnswered {
		return
	}
	p := t.p
	ended := slices.DeleteFunc(keptbackup.List(keptbackup.DefaultDir(p.Getenv)), func(b keptbackup.Backup) bool {
		return !b.HasEnded(cluster, time.Now())
	})
	if len(ended) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), learnWait)
	defer cancel()
	if list, err := client.MachinesUncounted(ctx); err != nil || list.Stale > 0 {
		return // the next command tries again
	}
	for _, b := range ended {
		if err := b.Delete(); err != nil {
			p.Warn("delete the expired backup of an upgrade: " + err.Error())
		} else {
			p.Note("clusterctl: note: %s is deleted: this backup of an upgrade had its key beside it, and has expired", b.Dir)
		}
	}
}
