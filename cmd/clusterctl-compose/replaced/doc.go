// Package replaced finds the services that only do the cluster's own work, through docker's socket.
//
// [Find] knows them by their images. [Unread] says whether a proxy among them may guard its sites in
// a way that labels don't show. Package convert leaves them out, and refuses all other use of the socket.
package replaced
