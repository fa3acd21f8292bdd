package census

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
)

// liveKeys reads the keys from a copy of a running etcd member's database. No command lists them
// all: snapshots and backups leave some kinds out.
func liveKeys(database string) ([]string, error) {
	content, err := readAtRest(database)
	if err != nil {
		return nil, err
	}
	copied, err := os.CreateTemp("", "census")
	if err != nil {
		return nil, err
	}
	defer os.Remove(copied.Name())
	_, err = copied.Write(content)
	if err := errors.Join(err, copied.Close()); err != nil {
		return nil, err
	}
	db, err := bbolt.Open(copied.Name(), 0o600, &bbolt.Options{ReadOnly: true})
	if err != nil {
		return nil, fmt.Errorf("open a copy of %s: %w", database, err)
	}
	defer db.Close()
	live := map[string]bool{}
	err = db.View(func(tx *bbolt.Tx) error {
		return tx.Bucket([]byte("key")).ForEach(func(revision, value []byte) error {
			const tombstoneBytes = 18 // a revision and a mark
			var change mvccpb.KeyValue
			err := proto.Unmarshal(value, &change)
			if len(revision) == tombstoneBytes {
				delete(live, string(change.Key))
			} else {
				live[string(change.Key)] = true
			}
			return err
		})
	})
	return slices.Collect(maps.Keys(live)), err
}

// readAtRest returns a content that two reads in a row agree on, so no commit has torn it.
func readAtRest(file string) ([]byte, error) {
	const readsMax = 100
	var before []byte
	for range readsMax {
		content, err := os.ReadFile(file)
		if err != nil || bytes.Equal(content, before) {
			return content, err
		}
		before = content
	}
	return nil, fmt.Errorf("read %s: it changed during each of %d reads", file, readsMax)
}
