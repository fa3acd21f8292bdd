package etcd

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"
)

// IsVoter says whether the stopped member with its data in dir has been given a vote, as far
// as its own log tells. A learner has not, and can't be started with MemberConfig.Alone:
// etcd would remove all voters, and then crash at every start. Nothing is written.
func IsVoter(dir string) (bool, error) {
	voter, err := readVote(filepath.Join(dir, "member", "wal"))
	if err != nil {
		return false, fmt.Errorf("read the log of the etcd member in %s: %w", dir, err)
	}
	return voter, nil
}

func readVote(walDir string) (bool, error) {
	snapshots, err := wal.ValidSnapshotEntries(zap.NewNop(), walDir)
	if err != nil {
		return false, err
	}
	if len(snapshots) == 0 {
		return false, errors.New("it names no snapshot")
	}
	last := snapshots[len(snapshots)-1]
	log, err := wal.OpenForRead(zap.NewNop(), walDir, last)
	if err != nil {
		return false, err
	}
	defer log.Close()
	head, state, entries, err := log.ReadAll()
	if err != nil {
		return false, err
	}
	var own etcdserverpb.Metadata
	if err := proto.Unmarshal(head, &own); err != nil {
		return false, err
	}
	voter := slices.Contains(last.GetConfState().GetVoters(), own.GetNodeID())
	for _, entry := range entries {
		// Going on alone discards the entries that are not committed.
		if entry.GetType() != raftpb.EntryConfChange || entry.GetIndex() > state.GetCommit() {
			continue
		}
		var change raftpb.ConfChange
		if err := proto.Unmarshal(entry.GetData(), &change); err != nil {
			return false, err
		}
		voter = voter || change.GetNodeId() == own.GetNodeID() && change.GetType() == raftpb.ConfChangeAddNode
	}
	return voter, nil
}
