package portcheck

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"testing"

	"github.com/clusterd/clusterd/agent/network/firewall"
)

func TestARefusalIsAnAnswerUnlessSomethingListens(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	conn, err := net.Dial("tcp", l.Addr().String()) // its own port is ours, and has no listener
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	from := &Machine{Name: "a", Run: func(ctx context.Context, script string) (string, error) {
		out, err := exec.CommandContext(ctx, "sh", "-ec", script).CombinedOutput()
		return string(out), err
	}}
	to := &Machine{Name: "b", Run: func(context.Context, string) (string, error) {
		return "filter ufw\nfilter firewalld work\n", nil
	}}
	closed := "a gets no answer from " + conn.LocalAddr().String() + `
open 7428/tcp between the machines, in your provider's firewall and in their own
on b: ufw allow 7428/tcp && firewall-cmd --permanent --zone=work --add-port=7428/tcp && firewall-cmd --reload`
	for listens, want := range map[bool]string{false: "<nil>", true: closed} {
		var paths []Path
		for _, address := range []net.Addr{l.Addr(), conn.LocalAddr()} {
			at := netip.MustParseAddrPort(address.String())
			paths = append(paths, Path{From: from, To: to, Address: at, Listens: listens})
		}
		if err := Try(t.Context(), paths, []firewall.Port{{Number: 7428, Protocol: "tcp"}}); fmt.Sprint(err) != want {
			t.Errorf("with a listener %t: got %v, want %s", listens, err, want)
		}
	}
}
