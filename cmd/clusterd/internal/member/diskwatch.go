package member

import (
	"context"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/machine"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	// diskEach is how often this machine's disk is looked at.
	diskEach = 5 * time.Second
	// usersEach is how often the users of a disk that stays full are measured, and usersMax for how long.
	usersEach = time.Hour
	usersMax  = 2 * time.Minute
)

// diskWarning is what the cluster is told of this machine's disk.
type diskWarning struct {
	percent uint32 // 0: it has space
	inodes  bool
	users   string
}

// WatchDisk tells the cluster when this machine's disk fills up, and who fills it.
func (s *Supervisor) WatchDisk(ctx context.Context) {
	var measuring sync.WaitGroup
	defer measuring.Wait()
	stopMeasuring := func() {}
	var told diskWarning
	var dueAt time.Time // for the next count of the users
	for {
		disk, err := s.fullestDisk()
		next := diskWarning{percent: disk.Warning(told.percent)}
		next.inodes = next.percent != 0 && disk.LacksInodes()
		isNews := next.percent != told.percent
		isStale := next.percent != 0 && time.Now().After(dueAt)
		if err == nil && (isNews || isStale) {
			stopMeasuring()
			measuring.Wait()
			told = next
			dueAt = time.Now().Add(usersEach)
			if isNews { // the writer that has filled the disk is still at work, and spoils this count
				dueAt = time.Now().Add(time.Minute)
			}
			s.warnOfDisk(next, isNews)
			if next.percent != 0 { // the warning does not wait for that
				limited, cancel := context.WithTimeout(ctx, usersMax)
				stopMeasuring = cancel
				measuring.Go(func() {
					defer cancel()
					s.nameDiskUsers(limited, disk)
				})
			}
		}
		if !backoff.SleepToNext(ctx, diskEach) {
			return
		}
	}
}

// fullestDisk returns the fuller of clusterd's disk and that of the images, which are usually one.
func (s *Supervisor) fullestDisk() (machine.Disk, error) {
	disk, err := s.disk()
	if images, missing := machine.DiskOf(image.Dir); missing == nil && images.Used() > disk.Used() {
		return images, nil
	}
	return disk, err
}

// warnOfDisk keeps the last users until they are measured again, if they were counted in the same way.
func (s *Supervisor) warnOfDisk(w diskWarning, isNews bool) {
	if w.percent != 0 && isNews {
		s.Log.Warn("the disk is almost full; free some space", "directory", s.DataDir, "percent", w.percent, "inodes", w.inodes)
	}
	s.mu.Lock()
	if w.percent != 0 && w.inodes == s.diskWarning.inodes {
		w.users = s.diskWarning.users
	}
	s.diskWarning = w
	s.mu.Unlock()
	s.ReportCondition()
}

func (s *Supervisor) nameDiskUsers(ctx context.Context, disk machine.Disk) {
	users, err := disk.Users(ctx, "/", s.DataDir)
	if err != nil {
		s.Log.Debug("the users of the disk were not measured", "error", err)
		return
	}
	s.mu.Lock()
	s.diskWarning.users = disk.Largest(users)
	s.mu.Unlock()
	s.ReportCondition()
}
