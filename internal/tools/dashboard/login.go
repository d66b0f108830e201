package dashboard

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"net/http"
	"strings"
)

// Login is what a reader must show: the name and password, or the token. The zero value
// means that only readers on this machine are let in.
type Login struct{ User, Password, Token string }

// tokenCookie says that a good token came with the address. It has only the token's hash.
const tokenCookie = "skein-token"

func hash(token string) string {
	sum := sha256.Sum256([]byte(token))
	return hex.EncodeToString(sum[:])
}

// Needed reports whether readers must log in.
func (l Login) Needed() bool { return l != Login{} }

// Refuse tells a reader who is not let in what to show. Browsers then ask for a password, if
// there is one.
func (l Login) Refuse(w http.ResponseWriter) {
	scheme, why := "Basic", "Log in with metrics-user and metrics-password."
	if l.User+l.Password == "" {
		scheme, why = "Bearer", "Log in with metrics-token: add ?token=... to the URL, or send the header \"Authorization: Bearer ...\"."
	}
	w.Header().Set("WWW-Authenticate", scheme+` realm="skein", charset="UTF-8"`)
	http.Error(w, why, http.StatusUnauthorized)
}

// Admits reports whether a request shows the password or the token.
func (l Login) Admits(r *http.Request) bool {
	if l.User+l.Password != "" {
		if user, password, ok := r.BasicAuth(); ok && same(user, l.User)&same(password, l.Password) == 1 {
			return true
		}
	}
	if l.Token == "" {
		return false
	}
	if scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " "); strings.EqualFold(scheme, "Bearer") && same(token, l.Token) == 1 {
		return true
	}
	cookie, err := r.Cookie(tokenCookie)
	return err == nil && same(cookie.Value, hash(l.Token)) == 1 || same(r.URL.Query().Get("token"), l.Token) == 1
}

func same(a, b string) int { return subtle.ConstantTimeCompare([]byte(a), []byte(b)) }

// keepToken moves a good token from the address to a cookie, so that it is neither shown nor
// passed on, and reports whether it did.
func (l Login) keepToken(w http.ResponseWriter, r *http.Request) bool {
	if r.Method != http.MethodGet || l.Token == "" || same(r.URL.Query().Get("token"), l.Token) != 1 {
		return false
	}
	http.SetCookie(w, &http.Cookie{Name: tokenCookie, Value: hash(l.Token), HttpOnly: true, SameSite: http.SameSiteStrictMode, Secure: r.TLS != nil})
	w.Header().Set("Location", ".")
	w.WriteHeader(http.StatusSeeOther)
	return true
}
