package backup

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"strconv"
	"strings"

	"filippo.io/age"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/snapshot"
)

// Keys are what a cluster's control machines have besides its records.
type Keys struct {
	CA        []byte `json:"ca"`
	CAKey     []byte `json:"caKey"`
	PeerCA    []byte `json:"peerCA"`
	PeerCAKey []byte `json:"peerCAKey"`
	GossipKey []byte `json:"gossipKey"`
	KeyPrefix string `json:"keyPrefix"`
}

// Cluster is a cluster as it was.
type Cluster struct {
	snapshot.Cluster
	Keys Keys
}

// The first line is magic and the number of the format.
const (
	magic  = "clusterd backup "
	format = 1
)

// Write writes a backup, not encrypted yet. The records are to be sorted by key.
func Write(w io.Writer, keys Keys, h snapshot.Header, records iter.Seq[registry.Record]) error {
	text, err := json.Marshal(keys)
	if err != nil {
		return fmt.Errorf("back the cluster up: %w", err)
	}
	if _, err := fmt.Fprintf(w, "%s%d\n%s\n", magic, format, text); err != nil {
		return fmt.Errorf("back the cluster up: %w", err)
	}
	return snapshot.WriteAll(w, h, records)
}

// Read reads what Write wrote.
func Read(r io.Reader) (Cluster, error) {
	in := bufio.NewReader(r)
	first, err := in.ReadString('\n')
	number, is := strings.CutPrefix(strings.TrimSuffix(first, "\n"), magic)
	switch n, wrong := strconv.Atoi(number); {
	case err != nil && !errors.Is(err, io.EOF):
		return Cluster{}, snapshot.Damaged(err)
	case !is || wrong != nil || n < 1:
		return Cluster{}, errors.New("it is not a backup of a cluster; clusterctl backup FILE makes one")
	case n > format:
		return Cluster{}, fmt.Errorf("a newer clusterd made it, in format %d, and this one knows up to %d; use a newer clusterd", n, format)
	}
	line, err := in.ReadBytes('\n')
	if err != nil {
		return Cluster{}, snapshot.Damaged(err)
	}
	var c Cluster
	if err := json.Unmarshal(line, &c.Keys); err != nil {
		return Cluster{}, snapshot.Damaged(err)
	}
	c.Cluster, err = snapshot.Read(in)
	return c, err
}

// Seal copies a backup from r to w, encrypted so that each of the recipients can read
// it, and says what is in it. If there is no error, the backup is complete.
func Seal(w io.Writer, r io.Reader, recipients ...age.Recipient) (Cluster, error) {
	sealed, err := age.Encrypt(w, recipients...)
	if err != nil {
		return Cluster{}, err
	}
	c, err := Read(io.TeeReader(r, sealed))
	if err != nil {
		return c, err
	}
	return c, sealed.Close()
}

// Open reads what Seal wrote.
func Open(r io.Reader, identities ...age.Identity) (Cluster, error) {
	plain, err := age.Decrypt(bufio.NewReader(r), identities...)
	var none *age.NoIdentityMatchError
	switch {
	case errors.As(err, &none):
		return Cluster{}, errors.New("this key or passphrase doesn't decrypt it")
	case err != nil:
		return Cluster{}, fmt.Errorf("it is not a backup of a cluster, or damaged: %w", err)
	}
	return Read(plain)
}
