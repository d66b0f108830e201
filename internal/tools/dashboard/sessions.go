package dashboard

import (
	"crypto/rand"
	"slices"
	"sync"
	"time"

	"github.com/skeindb/skein/internal/tools/explorer"
)

const (
	sessionHeader = "X-Skein-Session" // not a cookie, which other ports of the host would get too
	sessionIdle   = 30 * time.Minute
	maxSessions   = 32 // a further login ends the session that was idle longest
)

// sessions are the logins of ACL users. They exist only in memory.
type sessions struct {
	mu   sync.Mutex
	list []session // the most recently used is last
}

type session struct {
	token  string
	user   *explorer.User
	expiry *time.Timer
}

func (s *sessions) open(user *explorer.User) (token string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.list) == maxSessions {
		s.take(s.list[0].token)
	}
	token = rand.Text()
	s.list = append(s.list, session{token, user, time.AfterFunc(sessionIdle, func() { s.close(token) })})
	return token
}

// use returns the user of a session and prolongs the session, or returns nil.
func (s *sessions) use(token string) *explorer.User {
	s.mu.Lock()
	defer s.mu.Unlock()
	found := s.take(token)
	if found.user != nil {
		found.expiry.Reset(sessionIdle)
		s.list = append(s.list, found)
	}
	return found.user
}

func (s *sessions) close(token string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.take(token)
}

// take removes a session and returns it, or the zero session. The caller holds mu.
func (s *sessions) take(token string) (found session) {
	if i := slices.IndexFunc(s.list, func(e session) bool { return same(e.token, token) == 1 }); i >= 0 {
		found = s.list[i]
		found.expiry.Stop()
		s.list = slices.Delete(s.list, i, i+1)
	}
	return found
}
