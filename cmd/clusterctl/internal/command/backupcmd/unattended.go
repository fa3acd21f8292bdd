package backupcmd

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"filippo.io/age"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/ssh/keptbackup"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// Recipients reads the values of --to-key, of which there may be none.
func Recipients(ctx context.Context, p *cli.Program, keys []string) ([]age.Recipient, error) {
	if len(keys) == 0 {
		return nil, nil
	}
	return recipients(ctx, p, keys, "")
}

// SaveBelow saves a backup in a new directory that only the user can read, and prints how to
// restore it. Without recipients, the directory also gets a new key, and in the default place also an end.
func SaveBelow(ctx context.Context, p *cli.Program, parent string, to []age.Recipient) (err error) {
	if err := os.MkdirAll(parent, 0o700); err != nil {
		return err
	}
	dir, err := os.MkdirTemp(parent, time.Now().Format("2006-01-02-150405-"))
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			os.RemoveAll(dir)
		}
	}()
	key, note := "YOUR-KEY", ""
	if len(to) == 0 {
		//lint:ignore SA1019 the key is stored beside the backup, so a post-quantum one would protect nothing more
		identity, err := age.GenerateX25519Identity()
		if err != nil {
			return err
		}
		key = keptbackup.KeyFile
		note = "  its key is beside it, so whoever reads this directory has the cluster's keys and secrets\n"
		if err := atomicfile.Write(filepath.Join(dir, key), []byte(identity.String()+"\n"), 0o600); err != nil {
			return err
		}
		to = append(to, identity.Recipient())
	}
	c, err := backUp(ctx, p, filepath.Join(dir, keptbackup.BackupFile), to)
	if err != nil {
		return err
	}
	if key == keptbackup.KeyFile && parent == keptbackup.DefaultDir(p.Getenv) {
		kept := keptbackup.Backup{Dir: dir, Cluster: c.ID, Expires: time.Now().Add(keptbackup.Lifetime)}
		if err := kept.WriteEnd(); err != nil {
			return err
		}
		note += "  clusterctl deletes it after " + kept.Expires.Format(time.DateOnly) + "; to keep it, move the directory\n"
	}
	p.Report.Set(fileResult{Cluster: c.ID, File: filepath.Join(dir, "cluster.backup"), Records: len(c.Records)})
	fmt.Fprintf(p.Stdout, "Cluster %s saved in %s\n%s  to restore it, on a machine: clusterd restore --key %s cluster.backup\n", c.ID, phrase.ShellWord(dir), note, key)
	return nil
}
