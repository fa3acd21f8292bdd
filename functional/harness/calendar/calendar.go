package calendar

import (
	"encoding/binary"
	"fmt"
	"os"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"
)

// shift.go.txt has these values, too.
const (
	// Path is where programs on a machine look for the file. Without one, they have the host's date.
	Path = "/etc/lab-calendar"
	// variable names another place for the file.
	variable  = "LAB_CALENDAR"
	sizeBytes = 8
)

// Day is the unit in which calendars advance.
const Day = 24 * time.Hour

// Behind returns the content of a file whose date is that much before the host's.
func Behind(d time.Duration) string {
	return string(binary.NativeEndian.AppendUint64(nil, uint64(-d/time.Second)))
}

// Calendar is the date of all programs that share one file. Goroutines may share it.
type Calendar struct {
	file    string
	mapped  []byte
	seconds *atomic.Int64 // in mapped
}

// Open maps a file with the content of [Behind].
func Open(file string) (*Calendar, error) {
	f, err := os.OpenFile(file, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	mapped, err := syscall.Mmap(int(f.Fd()), 0, sizeBytes, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_SHARED)
	if err != nil {
		return nil, fmt.Errorf("map %s: %w", file, err)
	}
	return &Calendar{file: file, mapped: mapped, seconds: (*atomic.Int64)(unsafe.Pointer(&mapped[0]))}, nil
}

// Close ends the use of the calendar. Programs keep its last date.
func (c *Calendar) Close() error { return syscall.Munmap(c.mapped) }

// Now is what time.Now returns in the programs.
func (c *Calendar) Now() time.Time {
	return time.Now().Round(0).Add(time.Duration(c.seconds.Load()) * time.Second)
}

// Advance moves the date forward, up to the host's. A negative duration moves it back.
func (c *Calendar) Advance(d time.Duration) error {
	seconds := c.seconds.Load() + int64(d/time.Second)
	if seconds > 0 {
		return fmt.Errorf("advance the calendar by %v: it would pass the host's date; begin earlier", d)
	}
	c.seconds.Store(seconds)
	return nil
}

// Env is the entry of the environment that gives the date to a program on the host.
func (c *Calendar) Env() string { return variable + "=" + c.file }
