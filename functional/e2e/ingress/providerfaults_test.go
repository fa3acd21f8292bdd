package ingress

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/website"
)

// TestRentedAddressUnderFaults waits for the real timeouts, so it takes minutes.
func TestRentedAddressUnderFaults(t *testing.T) {
	h := newHosting(t, "provider-faults", 3)
	holder := h.enable()
	for _, fault := range []func(holder string) string{h.lateRequest, h.revokedToken, h.partition, h.hangingCommand, h.missingCommand} {
		holder = fault(holder)
		t.Log("the addresses are on", holder)
	}
	h.powerCut(holder)
}

func (h *hosting) callsOf(machine string) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.calls[machine]
}

func (h *hosting) statusSays(words string) {
	h.Helper()
	h.Eventually("status says "+words, 3*time.Minute, func() (string, bool) {
		r := h.Try("status")
		return r.String(), strings.Contains(r.Stdout, words)
	})
	h.Log(h.Try("status"), h.Try("ingress", "show"))
}

func (h *hosting) lateRequest(holder string) string {
	if err := h.route(rented4, h.besides(holder)[0]); err != nil {
		h.Fatal(err)
	}
	return h.visitorsReach(holder)
}

func (h *hosting) revokedToken(holder string) string {
	h.mu.Lock()
	h.token = "second-token"
	h.mu.Unlock()
	h.statusSays("failed with exit code 22")
	if got := h.Must(holder, "journalctl", "-u", "clusterd-provider-*"); !strings.Contains(got, "error: 401") {
		h.Errorf("the journal that status names lacks the cause:\n%s", got)
	}
	h.visitorsReach(holder)
	h.Ctl("secret", "set", "provider", h.File("token", h.token))
	h.statusSays("all is well")
	return h.visitorsReach(holder)
}

// partition leaves the holder its way to the provider.
func (h *hosting) partition(loser string) string {
	if err := h.Lab.Partition(loser); err != nil {
		h.Fatal(err)
	}
	winner := h.visitorsReach(h.besides(loser)...)
	before, repeated := h.callsOf(loser), h.callsOf(winner)+4
	h.Must(loser, "systemctl", "restart", "--no-block", "ingress-address", "clusterd")
	h.Eventually("the winner repeats its requests", time.Minute, func() (string, bool) { return "", h.callsOf(winner) >= repeated })
	if err := h.Lab.Heal(); err != nil {
		h.Fatal(err)
	}
	h.Eventually("the loser gives the address up", time.Minute, func() (string, bool) { return "", website.WithAddress(h.Cluster, rented4, loser) == "" })
	h.statusSays("all is well")
	if h.callsOf(loser) != before {
		h.Errorf("%s has called the provider after it had lost the addresses", loser)
	}
	return h.visitorsReach(winner)
}

func (h *hosting) hangingCommand(holder string) string {
	slow := h.besides(holder)[0]
	commands := func() string {
		return strings.TrimSpace(h.Must(slow, "systemctl", "list-units", "--no-legend", "clusterd-provider-*"))
	}
	h.Must(slow, "touch", "/run/hang")
	h.Ctl("move", "ingress-address", slow)
	h.Eventually("the command runs", cluster.Soon, func() (string, bool) { return "", commands() != "" })
	h.Ctl("move", "ingress-address", holder)
	if left := commands(); left != "" {
		h.Errorf("a command outlasts its address: %s", left)
	}
	h.Must(slow, "rm", "/run/hang")
	return h.visitorsReach(holder)
}

func (h *hosting) missingCommand(holder string) string {
	lacking := h.besides(holder)[0]
	h.Must(lacking, "rm", assignProgram)
	h.Ctl("move", "ingress-address", lacking)
	h.statusSays("there is no " + assignProgram)
	return h.visitorsReach(h.besides(lacking)...)
}

func (h *hosting) powerCut(holder string) {
	others := h.besides(holder)
	if err := h.Lab.Kill(holder); err != nil {
		h.Fatal(err)
	}
	h.visitorsReach(others...)
}
