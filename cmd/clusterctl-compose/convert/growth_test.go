package convert

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestOversizedVariableIsRefused(t *testing.T) {
	value := strings.Repeat("x", 128<<10)
	for _, keys := range []string{"environment: {A: " + value + "}", "env_file: a.env"} {
		p := converted(t, web+"    "+keys, "a.env", "A="+value)
		if len(p.Errors) != 1 || !strings.Contains(p.Errors[0], "128 KiB") {
			t.Errorf("%.20s: got %.200q", keys, p.Errors)
		}
	}
}

// BenchmarkGrowth reports the time of one item among 1,920 as a ratio to that among 240.
// A project may have 2,000 services, including those of the head.
func BenchmarkGrowth(b *testing.B) {
	for _, tt := range []struct{ name, head, item string }{
		{"services", "services:\n  s0: {image: x}\n", "  s%d: {image: x, depends_on: [s%d], environment: [PW], logging: {driver: none}}\n"},
		{"paths", "services:\n", "  s%d: {image: x, volumes: ['./d%d:/data']}\n"},
		{"routes", "services:\n", "  s%d: {image: x, environment: {VIRTUAL_HOST: h%d.example.org, VIRTUAL_PORT: 80}}\n"},
		{"variables", web + "    environment:\n", "      A%d: $UNSET%d\n"},
		{"ports", web + "    ports:\n", "      - 1%04d:2%04d\n"},
	} {
		b.Run(tt.name, func(b *testing.B) {
			perItem := func(n int) float64 {
				var text strings.Builder
				for i := range n {
					fmt.Fprintf(&text, tt.item, i+1, i)
				}
				request, began := requestFor(b, tt.head+text.String()), time.Now()
				if p := Project(b.Context(), request); len(p.Errors) > 0 {
					b.Fatal(p.Errors[0])
				}
				return time.Since(began).Seconds() / float64(n)
			}
			var few, many float64
			for b.Loop() {
				few += perItem(240)
				many += perItem(1920)
			}
			b.ReportMetric(many/few, "many/few")
		})
	}
}
