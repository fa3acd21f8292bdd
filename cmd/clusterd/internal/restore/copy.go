package restore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterd/internal/config"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/identity"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/learner"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/member"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/etcd"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

var (
	errIncomplete = errors.New("this machine's copy of the cluster store was never complete; bring the control machine back, or restore a backup: clusterd restore FILE")
	errAnswers    = errors.New("the control machine still answers, so there would be two clusters; turn it off first, " +
		"or hand its role over: start clusterd here, and run clusterctl machine demote --keep-copy NAME with its name")
)

// hasOnlyCopy says whether this is an ordinary machine with a copy of the registry.
func hasOnlyCopy(c config.Config) bool {
	return !etcd.Initialised(c.EtcdDir()) && etcd.Initialised(c.CopyDir())
}

// recoverCopy is Recover on such a machine. The copy becomes the member's data last of all: until
// then the machine is an ordinary one, and recover can be run again.
func recoverCopy(ctx context.Context, c config.Config, id *identity.Identity, stdout io.Writer, confirm func() error) error {
	stamp := learner.ReadStamp(c.CopyDir())
	if stamp.Complete.IsZero() {
		return errIncomplete
	}
	self, err := identity.Open(c.DataDir, id)
	if err != nil {
		return err
	}
	if controlAnswers(ctx, self) {
		return errAnswers
	}
	fmt.Fprintf(stdout, `This machine, %s at %s, becomes the only control machine of cluster %s.
Its copy of the cluster store was last seen complete at %s, %v ago; later changes may be lost.
The control machine (%s) must be off. If it is only cut off, units run twice, and their data diverges.
`, id.Machine.Short(), id.Address, id.Cluster, stamp.Complete.Local().Format(time.DateTime), time.Since(stamp.Complete).Round(time.Second), strings.Join(id.APIs, ", "))
	if err := confirm(); err != nil {
		return err
	}
	stamp.EtcdID = 0
	if err := stamp.Write(c.CopyDir()); err != nil {
		return err
	}
	if err := etcd.GiveVote(c.CopyDir()); err != nil {
		return fmt.Errorf("%w; restore a backup: clusterd restore FILE", err)
	}
	etcdConfig := member.EtcdConfig(c, id)
	etcdConfig.Dir, etcdConfig.QuotaBytes = c.CopyDir(), etcd.NoQuota
	if err := continueAlone(ctx, etcdConfig, id); err != nil {
		return err
	}
	if err := self.CertifyAsControl(time.Now()); err != nil {
		return err
	}
	if err := os.RemoveAll(c.EtcdDir()); err != nil { // of a member that never started
		return err
	}
	return atomicfile.Rename(c.CopyDir(), c.EtcdDir())
}

func controlAnswers(ctx context.Context, self *identity.Store) bool {
	ctx, cancel := context.WithTimeout(ctx, answerMax)
	defer cancel()
	_, err := self.Ask(ctx, self.Gates, registry.Single(registry.ClusterKey))
	return err == nil || errors.Is(err, registry.ErrRemoved)
}
