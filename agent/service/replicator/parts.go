package replicator

import (
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
)

// datasetEnv is what a dataset shares with all its parts.
type datasetEnv struct {
	replicator *replicator
	name       string
	next       atomic.Pointer[order] // the latest order, which may not be carried out yet
	wake       chan struct{}         // makes dataset.run begin a pass

	// mu is the dataset's lock. The parts guard their state with it too, so that no order changes the
	// machine's role between a part's check and its write.
	mu sync.Mutex
}

// parts are the subjects of a dataset, each with its own state. The pointers never change.
type parts struct {
	// These have access to the whole dataset.
	sender    *sender
	receiver  *receiver
	confirmer *confirmer
	joins     *joins
	scrubber  *scrubber

	// These see the dataset only through the interfaces in view.go.
	links         *volumeLinks
	limit         *quota
	history       *snapshotHistory
	historySender *historySender
	restores      *restorer
	downloads     *downloader
	backups       *backups
	setBackups    *setBackups
	lastBackups   *lastBackups
	backupChecker *backupChecker
	holds         *holds
}

func newDataset(k *replicator, name string) *dataset {
	d := &dataset{}
	d.datasetEnv = datasetEnv{replicator: k, name: name, wake: make(chan struct{}, 1)}
	d.layout = layout{host: k.host, dir: k.store.Path("pool", name)}
	d.historyStore = &historyStore{layout: d.layout, hasLive: d.hasWritableReplica}
	d.next.Store(&order{})
	d.promise.timer = time.AfterFunc(math.MaxInt64, func() { hook.Signal(d.wake) })

	addReplication(d)
	addHistory(d)
	addBackups(d)
	addRestores(d)
	return d
}

func addReplication(d *dataset) {
	env := &d.datasetEnv
	dir := d.layout
	d.sender = &sender{datasetEnv: env, layout: dir, dataset: d}
	d.receiver = &receiver{datasetEnv: env, layout: dir, dataset: d}
	d.confirmer = &confirmer{datasetEnv: env, layout: dir, dataset: d, sender: d.sender}
	d.sender.confirmer = d.confirmer
	d.links = &volumeLinks{datasetEnv: env, layout: dir, dataset: d}
	d.joins = &joins{datasetEnv: env, layout: dir, dataset: d, links: d.links, historyStore: d.historyStore}
	d.scrubber = &scrubber{datasetEnv: env, layout: dir, dataset: d, historyStore: d.historyStore}
	d.limit = &quota{datasetEnv: env, layout: dir, dataset: d}
}

func addHistory(d *dataset) {
	env := &d.datasetEnv
	dir := d.layout
	d.history = &snapshotHistory{
		datasetEnv: env, layout: dir, dataset: d, historyStore: d.historyStore, receiver: d.receiver,
	}
	d.historySender = &historySender{
		datasetEnv: env, layout: dir, dataset: d, historyStore: d.historyStore, sender: d.sender,
	}
}

func addBackups(d *dataset) {
	env := &d.datasetEnv
	dir := d.layout
	secrets := &backupSecrets{datasetEnv: env, layout: dir}
	d.holds = &holds{datasetEnv: env, layout: dir, dataset: d, limit: d.limit, secrets: secrets}
	d.backups = &backups{datasetEnv: env, layout: dir, dataset: d, limit: d.limit, secrets: secrets}
	d.setBackups = &setBackups{
		datasetEnv: env, layout: dir, dataset: d, limit: d.limit, backups: d.backups, holds: d.holds,
	}
	d.backups.setBackups = d.setBackups
	d.lastBackups = &lastBackups{datasetEnv: env, layout: dir, backups: d.backups}
	d.backupChecker = &backupChecker{datasetEnv: env, layout: dir, backups: d.backups, secrets: secrets}
}

func addRestores(d *dataset) {
	env := &d.datasetEnv
	dir := d.layout
	d.restores = &restorer{
		datasetEnv: env, layout: dir, dataset: d, limit: d.limit, history: d.history, historyStore: d.historyStore,
	}
	d.downloads = &downloader{
		datasetEnv: env, layout: dir, dataset: d, restores: d.restores, backups: d.backups, secrets: d.backups.secrets,
	}
	d.restores.downloads = d.downloads
	d.history.restores = d.restores
}

func (e *datasetEnv) isPrimary(o order) bool {
	return o.GetPrimary() == e.replicator.machine && !o.InElection() && !o.Removed
}
