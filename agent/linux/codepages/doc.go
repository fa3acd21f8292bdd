// Package codepages unmaps the pages of the running program's own file.
//
// A process keeps every page of its program that it has ever used, and the neighbours of those pages.
// Most were needed only at its start. [Drop] leaves them to the page cache, where they count for no
// process, and where the kernel reclaims them first. A page that is needed again costs a page fault.
//
// The caller decides when: after its start or a burst of work, and not regularly.
package codepages
