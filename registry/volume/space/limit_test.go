package space

import (
	"slices"
	"strconv"
	"strings"
	"testing"
)

func TestLimit(t *testing.T) {
	for _, tt := range []struct {
		name, claims string
		want         int64
	}{
		{"nobody sets one", "data=0 wal=0", 0},
		{"two units with one volume", "data=10 data=4", 4},
		{"a unit without the key lifts nothing", "data=10 data,wal=0", 10},
		{"two volume files", "data=10 wal=2", 12},
		{"their container is stricter", "data=10 wal=2 data,wal=11", 11},
		{"their container is strictest", "data=10 wal=2 data,wal=1", 1},
		{"their container is more generous", "data=10 wal=2 data,wal=20", 12},
		{"the container's includes a volume's", "wal=2 data,wal=20", 20},
		{"a pod", "data,wal=10 cache=10 logs=1", 21},
	} {
		var claims []Claim
		for word := range strings.FieldsSeq(tt.claims) {
			volumes, size, _ := strings.Cut(word, "=")
			bytes, _ := strconv.ParseInt(size, 10, 64)
			claims = append(claims, Claim{strings.Split(volumes, ","), bytes})
		}
		for range 2 {
			if got := Limit(claims); got != tt.want {
				t.Errorf("%s: %v gives %d, want %d", tt.name, claims, got, tt.want)
			}
			slices.Reverse(claims)
		}
	}
}
