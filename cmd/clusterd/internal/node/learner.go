package node

import (
	"time"

	"github.com/clusterd/clusterd/cmd/clusterd/internal/identity"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/learner"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/etcd"
	"github.com/clusterd/clusterd/registry/store/membership"
)

// connectLearner makes the keeper of this machine's copy of the registry. It needs the supervisor.
func (d *daemon) connectLearner() {
	config := d.supervisor.Etcd
	config.Dir, config.Dying = d.CopyDir(), d.supervisor.RecordCrash
	d.learner = &learner.Controller{
		Hostname: identity.Hostname(), Etcd: config, FetchKeys: d.certificates.FetchKeys, Settle: 2 * time.Second, Log: d.log,
		Report: func(r learner.Report) {
			d.copyReport = r
			d.reportCopy()
		},
	}
	d.certificates.KeepsCopy = d.learner.Exists
}

func (d *daemon) reportCopy() {
	if a, r := d.agent.Load(), d.copyReport; a != nil {
		a.SetLearner(&registry.LearnerReport{Synced: r.Synced, Lost: r.Lost, Fault: r.Fault})
	}
}

// recordCrashes blames etcd's last crash on the member or on the learner, and has the next recorded.
func (d *daemon) recordCrashes() error {
	crash, err := d.supervisor.RecordCrashes()
	if !d.learner.Exists() || etcd.Initialised(d.EtcdDir()) {
		d.supervisor.Crashed(crash)
		crash = membership.Fault{}
	}
	d.learner.Begin(crash)
	return err
}
