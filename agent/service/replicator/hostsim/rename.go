package hostsim

import (
	"strings"

	"golang.org/x/sys/unix"
)

// Replace writes a new file and renames it over a path, without fsync, at the worst moment: between
// the flush of the next snapshot and its commit.
func (d *Disk) Replace(path, text string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.renamed = path
	return writeFile(path, text)
}

func (s storage) FlushOnCommit() error {
	return s.do("FlushOnCommit", s.pool, func() error {
		s.flushesOnCommit = true
		return nil
	})
}

// committed returns what a snapshot gets of the flushed tree of the subvolume at dir.
func (d *Disk) committed(dir string, tree *node) *node {
	relative, isInside := strings.CutPrefix(d.renamed, dir+"/")
	if !isInside || d.flushesOnCommit {
		return tree
	}
	d.renamed = ""
	return tree.with(relative, &node{kind: unix.DT_REG})
}
