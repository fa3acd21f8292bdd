package etcd_test

import (
	"net"
	"testing"
)

func TestMemberWithoutListenOpensNoPort(t *testing.T) {
	t.Parallel()
	config := newAuthority(t).member(t, "m1", 0)
	config.Listen = ""
	awaitReady(t, startMember(t, config))
	l, err := net.Listen("tcp", config.Advertise)
	must(t, err)
	must(t, l.Close())
}
