package lab

import (
	"errors"
	"io"
	"strings"
	"testing"
	"time"
)

func TestFrozenDisksAreThawed(t *testing.T) {
	l := bootWith(t, Options{Name: "t-hang", Machines: 1, Machine: Kind{DiskBytes: diskMin}})
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	script(t, l, "m1", "mkdir -p "+poolDir)
	if err := l.FreezePool("m1"); !errors.Is(err, ErrState) {
		t.Fatalf("freeze a pool that is a directory: got %v, want %v", err, ErrState)
	}
	hang := func(freeze func(string) error, dir string) {
		t.Helper()
		script(t, l, "m1", "p="+poolDir+`; mountpoint -q $p && exit
			truncate -s 128M $p.img; mkfs.btrfs -qf $p.img
			for n in $(seq 0 255); do mknod /dev/loop$n b 7 $n; done
			mount -o loop $p.img $p`)
		check(freeze("m1"))
		script(t, l, "m1", "f="+dir+"/file$$; touch $f >/dev/null 2>&1 & sleep 0.5; test ! -e $f")
	}
	for dir, freeze := range map[string]func(string) error{"/var": l.FreezeVar, poolDir: l.FreezePool} {
		hang(freeze, dir)
		check(l.Heal())
		script(t, l, "m1", "touch "+dir+"/healed")
		hang(freeze, dir)
		check(l.Kill("m1"))
		check(l.Start(t.Context(), "m1"))
	}
	hang(l.FreezePool, poolDir) // for Down
}

func TestThrottle(t *testing.T) {
	l := bootWith(t, Options{Name: "t-rate", Machines: 1})
	listener, err := l.Listen()
	if err := errors.Join(err, l.Throttle("m1", 8)); err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	go func() {
		if conn, err := listener.Accept(); err == nil {
			defer conn.Close()
			received, _ := io.ReadAll(io.LimitReader(conn, 1e6))
			_, _ = conn.Write(received)
		}
	}()
	begun := time.Now()
	socket := "/dev/tcp/" + strings.Replace(listener.Addr().String(), ":", "/", 1)
	script(t, l, "m1", "bash -ec 'exec 3<>"+socket+"; head -c 1000000 /dev/zero >&3; wc -c <&3'")
	if took := time.Since(begun); took < 1500*time.Millisecond {
		t.Errorf("1 MB went there and back in %v at 8 Mbit/s", took)
	}
	if err := l.Heal(); err != nil {
		t.Fatal(err)
	}
}
