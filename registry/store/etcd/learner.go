package etcd

import (
	"context"
	"encoding/json"
	"errors"
	"expvar"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/client/pkg/v3/types"
	etcdmembers "go.etcd.io/etcd/server/v3/etcdserver/api/membership"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
)

// NoQuota is the MemberConfig.QuotaBytes of a member that must never stop the others' writes.
const NoQuota = -1

// Revision is how far this member's own data goes. It asks no other member.
func (m *Member) Revision() registry.Revision { return registry.Revision(m.etcd.Server.KV().Rev()) }

func (m *Member) voters() (ids []uint64) {
	for _, e := range m.etcd.Server.Cluster().Members() {
		if !e.IsLearner {
			ids = append(ids, uint64(e.ID))
		}
	}
	return ids
}

// electSoleVoter makes the only voter lead at once. etcd does that for a member that is alone, but
// beside a learner it waits for up to two election timeouts.
func (m *Member) electSoleVoter(pause time.Duration) {
	server, id := m.etcd.Server, m.ID()
	for end := time.Now().Add(2 * time.Second); time.Now().Before(end); time.Sleep(pause) {
		isSole := slices.Equal(m.voters(), []uint64{id})
		if !isSole || len(server.Cluster().Members()) == 1 || server.Lead() != 0 {
			return
		}
		if !hasReplayed(id) {
			continue
		}
		if server.Process(context.Background(), &raftpb.Message{Type: raftpb.MsgTimeoutNow.Enum(), From: &id, To: &id}) != nil {
			return // it has stopped
		}
	}
}

// hasReplayed reports whether raft knows that a member has applied its committed entries. etcd
// compacts replayed entries before it tells raft, and an election in between makes raft panic.
//
// etcd shows raft's own state only as a variable of the process, for the member that started last.
func hasReplayed(id uint64) bool {
	variable, isPublished := expvar.Get("raft.status").(expvar.Func)
	if !isPublished {
		return false
	}
	status, _ := variable.Value().(raft.Status)
	return status.ID == id && status.Applied >= status.GetCommit()
}

// GiveVote promotes the stopped learner with its data in dir, without asking its leader. From then
// on it must only be started with MemberConfig.Alone. It does nothing to a voter.
func GiveVote(dir string) error {
	walDir := filepath.Join(dir, "member", "wal")
	if voter, err := readVote(walDir); err == nil && voter {
		return nil
	}
	err := appendPromotion(walDir)
	if errors.Is(err, io.ErrUnexpectedEOF) && wal.Repair(zap.NewNop(), walDir) { // the power was cut during a write
		err = appendPromotion(walDir)
	}
	if err != nil {
		return fmt.Errorf("promote the etcd learner in %s: %w", dir, err)
	}
	return nil
}

// appendPromotion also commits the entries before it. Their leader was the only voter, so it may
// have confirmed each of them.
func appendPromotion(walDir string) (err error) {
	snapshot, err := lastSnapshot(walDir)
	if err != nil {
		return err
	}
	log, err := wal.Open(zap.NewNop(), walDir, snapshot)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	head, state, entries, err := log.ReadAll()
	if err != nil {
		return err
	}
	var own etcdserverpb.Metadata
	if err := proto.Unmarshal(head, &own); err != nil {
		return err
	}
	id, index, term := own.GetNodeID(), snapshot.GetIndex()+1, state.GetTerm()+1
	for _, entry := range entries {
		if removes(entry, id) {
			return errors.New("the cluster has removed it")
		}
		index = entry.GetIndex() + 1
	}
	promotion, err := json.Marshal(etcdmembers.ConfigChangeContext{Member: etcdmembers.Member{ID: types.ID(id)}, IsPromote: true})
	if err != nil {
		return err
	}
	change, err := proto.Marshal(&raftpb.ConfChange{Type: raftpb.ConfChangeAddNode.Enum(), NodeId: &id, Context: promotion})
	if err != nil {
		return err
	}
	return log.Save(&raftpb.HardState{Term: &term, Commit: &index}, []*raftpb.Entry{{Type: raftpb.EntryConfChange.Enum(), Term: &term, Index: &index, Data: change}})
}

func removes(entry *raftpb.Entry, id uint64) bool {
	var change raftpb.ConfChange
	if entry.GetType() != raftpb.EntryConfChange || proto.Unmarshal(entry.GetData(), &change) != nil {
		return false
	}
	return change.GetType() == raftpb.ConfChangeRemoveNode && change.GetNodeId() == id
}
