package workload

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"time"
)

var (
	titles = []struct{ text, encoded string }{
		{"Running shoes for road and trail", `Running shoes for road and trail`},
		{"Your shopping cart", `Your shopping cart`},
		{"Delivery times and return policy", `Delivery times and return policy`},
		{`27" monitors & stands`, `27\" monitors \u0026 stands`},
		{"Größentabelle für Wanderschuhe", `Größentabelle für Wanderschuhe`},
		{"新着商品とおすすめ", `新着商品とおすすめ`},
		{"Idées cadeaux 🎁", `Id\u00e9es cadeaux \ud83c\udf81`},
		{"Search results\nPage 2", `Search results\nPage 2`},
	}
	userAgents = []string{
		"Mozilla/5.0 (Windows NT 10.0; Win64; x64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/140.0.0.0 Safari/537.36",
		"Mozilla/5.0 (iPhone; CPU iPhone OS 18_6 like Mac OS X) AppleWebKit/605.1.15 (KHTML, like Gecko) Mobile/15E148",
		"Mozilla/5.0 (X11; Linux x86_64; rv:142.0) Gecko/20100101 Firefox/142.0",
	}
	cities    = []string{"Chicago", "London", "München", "São Paulo", "Sydney", "東京"}
	campaigns = []string{"autumn-sale", "welcome-back", "free-shipping"}
	tags      = []string{"outdoor", "electronics", "gifts", "clearance", "new", "help"}
)

// activity is a visitor's state, and also one view's contribution to it.
type activity struct {
	Views, Bytes              int
	LoadMillis                float64
	LastSeen                  time.Time
	LastTitle, City, Campaign string
}

// PageViews returns web analytics events of about 1 KB. The functions do not declare the fields
// schema, session, locale, cached, experiments and consent.
func PageViews(keys int) Workload {
	return newModel(keys, appendPageView, func(a *activity, v activity) {
		*a = activity{a.Views + v.Views, a.Bytes + v.Bytes, a.LoadMillis + v.LoadMillis,
			v.LastSeen, v.LastTitle, cmp.Or(v.City, a.City), cmp.Or(v.Campaign, a.Campaign)}
	})
}

func appendPageView(dst []byte, r *rand.Rand, index int, key []byte) ([]byte, activity) {
	title := pick(r, titles)
	v := activity{
		Views: 1, LoadMillis: float64(r.IntN(400_000)) / 100,
		LastSeen: time.UnixMilli(startMillis + int64(index)).UTC(), LastTitle: title.text,
	}
	dst = fmt.Appendf(dst, `{"schema":3,"id":"v-%016x","visitor":"%s","session":"s-%08x","time":"%s",`,
		r.Uint64(), key, r.Uint32(), v.LastSeen.Format("2006-01-02T15:04:05.000Z07:00"))
	dst = fmt.Appendf(dst, `"page":{"url":"https://shop.example.com/%s/%d?sort=price&page=%d","title":"%s",`,
		pick(r, tags), r.IntN(100_000), r.IntN(9), title.encoded)
	if r.IntN(10) < 6 {
		dst = fmt.Appendf(dst, `"referrer":"https://search.example.org/?q=%s",`, pick(r, tags))
	}
	dst = fmt.Appendf(dst, `"tags":["%s","%s"]},"client":{"userAgent":"%s","locale":"en-US","mobile":%t,`,
		pick(r, tags), pick(r, tags), pick(r, userAgents), r.IntN(2) == 0)
	dst = fmt.Appendf(dst, `"screen":{"width":%d,"height":%d,"density":%g},"location":`,
		360+120*r.IntN(14), 720+90*r.IntN(9), 1+float64(r.IntN(5))/2)
	if r.IntN(10) < 8 {
		v.City = pick(r, cities)
		dst = fmt.Appendf(dst, `{"city":"%s","lat":%g,"lon":%g}},`,
			v.City, float64(r.IntN(180e4)-90e4)/1e4, float64(r.IntN(360e4)-180e4)/1e4)
	} else {
		dst = append(dst, `null},`...)
	}
	if r.IntN(10) < 3 {
		v.Campaign = pick(r, campaigns)
		dst = fmt.Appendf(dst, `"campaign":{"name":"%s","source":"newsletter"},`, v.Campaign)
	}
	dst = fmt.Appendf(dst, `"loadMillis":%g,"resources":[`, v.LoadMillis)
	for range 2 + r.IntN(4) {
		size := r.IntN(500_000)
		v.Bytes += size
		dst = fmt.Appendf(dst, `{"path":"/static/chunk-%d.js","bytes":%d,"millis":%g,"cached":%t},`,
			r.IntN(200), size, float64(r.IntN(9000))/10, r.IntN(2) == 0)
	}
	dst = fmt.Appendf(closeArray(dst), `,"experiments":[{"name":"checkout-flow","variant":%d},{"name":"ranking","variant":%d}],`,
		r.IntN(3), r.IntN(3))
	return fmt.Appendf(dst, `"consent":{"analytics":true,"advertising":%t,"expires":null}}`, r.IntN(2) == 0), v
}
