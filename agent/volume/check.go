package volume

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/linux/filetree"
	"github.com/clusterd/clusterd/agent/linux/lent"
	"github.com/clusterd/clusterd/registry/api"
)

// Survey says what a copy of a volume needs of another machine. Units may still run with the
// volume, but no container that was started by hand: a move can't stop that.
func (s *Store) Survey(ctx context.Context, name string) (api.VolumeSurvey, error) {
	if err := s.hasData(name); err != nil {
		return api.VolumeSurvey{}, err
	}
	users, err := s.users(name)
	if err != nil {
		return api.VolumeSurvey{}, err
	}
	for _, c := range users {
		if c.Live != nil && c.Unit == "" {
			return api.VolumeSurvey{}, errInUse(name, c.Name)
		}
	}
	found, err := survey(ctx, s.dir.Volumes().Dir(name))
	if err != nil {
		return found, fmt.Errorf("read volume %s: %w", name, err)
	}
	info, err := s.dir.Volumes().Info(name)
	found.Origin = info.Origin
	return found, err
}

func survey(ctx context.Context, dir string) (api.VolumeSurvey, error) {
	found, links := api.VolumeSurvey{Attributes: map[string]string{}}, filetree.HardLinks{}
	stamp := sha256.New()
	err := filetree.WalkLive(ctx, dir, func(e filetree.Entry) error {
		fmt.Fprintf(stamp, "%q %d %d %d\n", e.Name, e.Stat.Ino, e.Stat.Size, e.Stat.Ctim.Nano())
		if links.First(e) != "" {
			return nil
		}
		attributes, err := e.Attributes()
		if err != nil {
			return ignore(err, fs.ErrNotExist)
		}
		for _, name := range attributes {
			if kind := attributeKind(name); found.Attributes[kind] == "" {
				found.Attributes[kind] = strconv.Quote(e.Name)
			}
		}
		data, err := dataIn(e)
		if err != nil {
			return ignore(err, fs.ErrNotExist)
		}
		found.Files++
		found.Bytes += data
		found.DiskBytes += (data + blockBytes - 1) / blockBytes * blockBytes
		if e.Kind() == unix.S_IFDIR {
			found.DiskBytes += e.Stat.Blocks * 512
		}
		return nil
	})
	found.Stamp = hex.EncodeToString(stamp.Sum(nil))
	return found, err
}

// dataIn returns how many bytes of a file are data. Its blocks don't tell: the file system
// may compress them.
func dataIn(e filetree.Entry) (int64, error) {
	if e.Kind() != unix.S_IFREG {
		return 0, nil
	}
	if e.Stat.Blocks*512 >= e.Stat.Size {
		return e.Stat.Size, nil
	}
	f, err := e.Open()
	if err != nil {
		return 0, err
	}
	defer f.Close()
	return dataBytes(pieces(f, 0, e.Stat.Size)), nil
}

// attributeKind returns a name that a file system supports exactly if it supports this one.
func attributeKind(name string) string {
	if space, _, _ := strings.Cut(name, "."); space == "user" || space == "trusted" || space == "security" {
		return space + ".*"
	}
	return name
}

// reserveMax bounds the part of a disk that a move leaves free, which is 2% otherwise.
const reserveMax = 256 << 20

// FreeSpace says what this machine has for a copy of a volume, and which of the kinds of attributes
// it can't keep. It is an error if the name is taken. Nothing is changed.
func (s *Store) FreeSpace(ctx context.Context, name string, attributes []string) (api.VolumeRoom, error) {
	if err := s.dir.Volumes().MayAdopt(name); err != nil {
		return api.VolumeRoom{}, err
	}
	dir := s.dir.PartialCopies().Dir(name)
	arrived, err := survey(ctx, dir)
	if err != nil {
		return api.VolumeRoom{}, fmt.Errorf("read the partial copy of %s: %w", name, err)
	}
	var disk unix.Statfs_t
	for err = unix.Statfs(dir, &disk); errors.Is(err, fs.ErrNotExist); err = unix.Statfs(dir, &disk) {
		dir = filepath.Dir(dir)
	}
	if err != nil {
		return api.VolumeRoom{}, fmt.Errorf("look at the disk of %s: %w", dir, err)
	}
	room := api.VolumeRoom{FreeBytes: -1, FreeFiles: -1, ArrivedBytes: arrived.DiskBytes, ArrivedFiles: arrived.Files}
	kept := s.Disks.Kept(ctx, dir) // it gives way while the copy arrives
	if block := int64(disk.Frsize); disk.Blocks > 0 {
		room.FreeBytes = max(0, int64(disk.Bavail)*block+kept.Bytes-min(int64(disk.Blocks)*block/50, reserveMax))
		room.FreeBytes += lent.Bytes(dir)
	}
	if disk.Files > 0 {
		room.FreeFiles = int64(disk.Ffree) + kept.Inodes
	}
	for _, kind := range attributes {
		if _, err := unix.Getxattr(dir, kind, nil); errors.Is(err, unix.ENOTSUP) {
			room.Unsupported = append(room.Unsupported, kind)
		}
	}
	return room, nil
}
