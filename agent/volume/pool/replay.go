package pool

// CountReplayedWrites corrects [Info].Changed of a writable subvolume after a power cut. The mount
// then replays what programs had synced since the last commit, but btrfs doesn't count that as a
// change. Those writes would be neither replicated nor kept.
func CountReplayedWrites(path string) error {
	info, err := Stat(path)
	if err != nil || info.ReadOnly {
		return err
	}
	top, id, err := openSubvolume(path)
	if err != nil {
		return err
	}
	defer top.Close()
	// The kernel reads only the blocks that are newer, so the number of files doesn't matter.
	replayed := false
	err = search(top, query{last: lastInode, kind: inodeItem, since: info.Changed + 1}, func(inode item) bool {
		replayed = inode.uint64At(8) > info.Changed
		return !replayed
	})
	if err != nil || !replayed {
		return err
	}
	st, err := top.Stat()
	if err != nil {
		return err
	}
	return despiteLimit(top, id, func() error { return top.Chmod(st.Mode()) }) // a change that btrfs counts
}
