package cli

import (
	"context"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/contexts"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/ssh/keptbackup"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status/expiry"
)

// warnOfExpiry warns if the certificate with which a context's endpoints are called ends soon. The cluster
// refuses one that has ended, with the same advice; but it can't know that machine add renews its own.
func (p *Program) warnOfExpiry(cert *x509.Certificate, c contexts.Context) {
	now := time.Now()
	own, isPerson := expiry.OfCertificate(cert)
	if !isPerson || !own.IsDue(now) {
		return
	}
	store := p.Contexts()
	order := c.Order(store.Recall(c)) // control machines first
	if i := slices.IndexFunc(order, api.IsTLSOverSSH); i >= 0 && store.OwnsCredentials(c) {
		p.Warn(fmt.Sprintf("the certificate of %s %s; to renew it: %s", own.Name, own.End(now), api.CertificateCommand(order[i])))
		return
	}
	usesTLS := func(e string) bool { return strings.HasPrefix(e, "https://") || api.IsTLSOverSSH(e) }
	if slices.ContainsFunc(order, usesTLS) && !own.IsExpired(now) {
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
