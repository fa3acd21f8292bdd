package space

import "testing"

func TestRoomyLimit(t *testing.T) {
	const gib = 1 << 30
	for usedBytes, wantGiB := range map[int64]int64{0: 3, 3 * gib / 2: 5, 100 * gib: 107} {
		if got := RoomyLimit(usedBytes); got != wantGiB*gib {
			t.Errorf("for %d bytes: %d bytes, want %d GiB", usedBytes, got, wantGiB)
		}
	}
}
