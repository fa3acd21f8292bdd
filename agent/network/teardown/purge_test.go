package teardown

import (
	"runtime"
	"slices"
	"testing"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/functional/testutil/needs"
)

func TestTablesOfTheAdministratorStay(t *testing.T) {
	needs.Root(t)
	runtime.LockOSThread() // the thread ends with the test
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Fatalf("this test makes a network, so run it as root: %v", err)
	}
	theirs := []string{"filter", "clusterd-ports", "clusterd-overlay-peers", "nsrun-limits", "nsrun_egress"}
	ours := []string{"nsrun", "nsrun-guard ", "nsrun-leaving-10.0.0.9", "clusterd-guard", "clusterd-names", "clusterd-overlay", "clusterd-overlay-timeouts"}
	var c nftables.Conn
	for _, name := range slices.Concat(theirs, ours) {
		c.AddTable(&nftables.Table{Name: name, Family: nftables.TableFamilyIPv4})
	}
	if err := c.Flush(); err != nil {
		t.Fatal(err)
	}
	if err := removeTables(); err != nil {
		t.Fatal(err)
	}
	tables, err := c.ListTables()
	var left []string
	for _, table := range tables {
		left = append(left, table.Name)
	}
	if err != nil || !slices.Equal(left, theirs) {
		t.Errorf("left are %q (%v), want %q", left, err, theirs)
	}
}
