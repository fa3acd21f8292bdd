package hostsim

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// A stream is lines of three quoted fields. The first line has the snapshot's name, its ID, and the
// IDs of its parent and sources. Each further line has a kind of node, a path and data.
// The last line is a checksum.

var errBadStream = errors.New("btrfs: the stream is incomplete or damaged")

const removed = unix.DT_UNKNOWN

func appendLine(stream []byte, a, b, c string) []byte {
	return fmt.Appendf(stream, "%q\t%q\t%q\n", a, b, c)
}

func parseLine(line string) (fields [3]string) {
	for i, quoted := range strings.SplitN(strings.TrimSpace(line), "\t", len(fields)) {
		fields[i], _ = strconv.Unquote(quoted) // the checksum finds damage
	}
	return fields
}

func checksum(stream []byte) []byte { return fmt.Appendf(nil, "%08x\n", crc32.ChecksumIEEE(stream)) }

func (s storage) Send(ctx context.Context, snapshot, parent string, w io.Writer, sources ...string) error {
	if s.SendsHang.Load() {
		<-ctx.Done()
	}
	var stream []byte
	err := s.do("Send", snapshot, func() error {
		tree, err := s.findReadOnly(snapshot)
		base := emptyDir()
		if err == nil && parent != "" {
			base, err = s.findReadOnly(parent)
		}
		if err != nil {
			return err
		}
		if len(longPaths(tree)) > 0 {
			return errors.New("btrfs: File name too long")
		}
		needs := base.id
		for _, path := range sources {
			if source, err := s.findReadOnly(path); err != nil {
				return err
			} else if parent != "" {
				needs += " " + source.id
			}
		}
		stream, err = s.appendChanges(appendLine(nil, filepath.Base(snapshot), tree.id, needs), "", base, tree)
		return err
	})
	if err = cmp.Or(err, ctx.Err()); err == nil {
		_, err = w.Write(append(stream, checksum(stream)...))
	}
	return err
}

func (d *Disk) findReadOnly(path string) (*node, error) {
	s, err := d.find(path)
	if err != nil {
		return nil, err
	}
	if !s.flushed.readOnly {
		return nil, fmt.Errorf("btrfs: subvolume %s is not read-only", path)
	}
	return s.flushed, nil
}

func (d *Disk) appendChanges(stream []byte, path string, was, is *node) (_ []byte, err error) {
	switch {
	case was == is:
		return stream, nil
	case is == nil:
		return appendLine(stream, string(rune(removed)), path, ""), nil
	case d.damaged[is]:
		return nil, errors.New("btrfs: send ioctl failed with -5: Input/output error")
	case !was.isDir() || !is.isDir():
		stream, was = appendLine(stream, string(rune(is.kind)), path, is.data), emptyDir()
	}
	names := slices.AppendSeq(slices.Collect(maps.Keys(was.entries)), maps.Keys(is.entries))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		if stream, err = d.appendChanges(stream, filepath.Join(path, name), was.entries[name], is.entries[name]); err != nil {
			return nil, err
		}
	}
	return stream, nil
}

// Receive leaves a writable subvolume if the stream ends early. As with btrfs, a power cut just before
// the operation "Received" leaves a read-only snapshot that lacks the stream's data.
func (s storage) Receive(ctx context.Context, dir string, r io.Reader) error {
	from := bufio.NewReaderSize(r, 256)
	first, err := from.ReadString('\n')
	header := parseLine(first)
	if err != nil || !filepath.IsLocal(header[0]) {
		return errBadStream
	}
	path, id, needs := filepath.Join(dir, header[0]), header[1], strings.Fields(header[2])
	tree := emptyDir()
	err = s.add("Receive", path, func() error {
		for _, needed := range slices.Backward(needs) {
			if tree = s.findParent(dir, needed); tree == nil {
				tree = s.findParent(s.pool, needed)
			}
			if tree == nil {
				return errors.New("btrfs: cannot find parent subvolume")
			}
		}
		return s.place(path, emptyDir().as(s.newSubvolume()))
	})
	if err != nil {
		return err
	}
	rest, err := io.ReadAll(from)
	changes := rest[:max(len(rest)-len(checksum(nil)), 0)]
	if cmp.Or(err, ctx.Err()) != nil || !bytes.HasSuffix(rest, checksum(append([]byte(first), changes...))) {
		return errBadStream
	}
	err = s.do("ReceivedNames", path, func() error {
		if !s.broken {
			hollow := tree.as(subvolume{id: id, received: true, readOnly: true})
			s.durable = s.reread(s.durable, s.pool, false).with(below(s.root, path), hollow)
		}
		return nil
	})
	if err != nil {
		return err
	}
	for line := range strings.Lines(string(changes)) {
		if fields := parseLine(line); fields[0][0] == removed {
			tree = tree.with(fields[1], nil)
		} else {
			tree = tree.with(fields[1], &node{kind: fields[0][0], data: fields[2]})
		}
	}
	return s.add("Received", path, func() error {
		defer s.commit(true)
		made := s.newSubvolume()
		made.id, made.received, made.readOnly = id, true, true
		return s.placeEntries(path, tree.as(made))
	})
}

// findParent returns nil if no snapshot below a directory has an ID.
func (d *Disk) findParent(dir, id string) *node {
	for _, e := range list(dir, d.buffer[:]) {
		if s := d.subvolumes[e.inode]; s != nil && s.flushed.id == id {
			return s.flushed
		} else if s == nil && e.kind == unix.DT_DIR {
			if found := d.findParent(dir+"/"+e.name, id); found != nil {
				return found
			}
		}
	}
	return nil
}
