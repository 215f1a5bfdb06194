"""Generated sessions of a web shop, as JSON in the layout of express-session, for tests and benchmarks of compression.

Each has what no dictionary can predict: a user id, a CSRF token, an address, times, and the items of a cart."""
import base64
import datetime
import random

FIRST_NAMES = ("Ada Ahmed Aiko Amara Anna Ben Carlos Chen Chloe Daniel Diego Elena Emma Fatima Felix Grace Hana Ivan James Julia "
               "Kofi Lars Leila Liam Lucia Maria Mateo Mei Nadia Noah Olga Omar Priya Ravi Rosa Sara Sofia Tom Yuki Zoe").split()
SYLLABLES = "al an ar ber by chen da del er fer gar ha in ka ko lan li ma mi na nov o pa ri ro sen ski son ta ton va wa ya zu".split()
MAIL_HOSTS = ("gmail.com", "gmail.com", "outlook.com", "yahoo.com", "icloud.com", "example.org")
LOCALES = ("en-US", "en-US", "en-GB", "de-DE", "fr-FR", "es-ES", "pt-BR", "ja-JP")
PAGES = ("/", "/cart", "/account/orders", "/checkout/shipping", "/products/%d", "/products/%d", "/category/%d?sort=price")
BROWSERS = (
    "Mozilla/5.0 (Windows NT 10.0; Win64; x64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/%d.0.0.0 Safari/537.36",
    "Mozilla/5.0 (Macintosh; Intel Mac OS X 10_15_7) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/%d.0.0.0 Safari/537.36",
    "Mozilla/5.0 (Linux; Android 10; K) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/%d.0.0.0 Mobile Safari/537.36",
    "Mozilla/5.0 (iPhone; CPU iPhone OS 18_5 like Mac OS X) AppleWebKit/605.1.15 (KHTML, like Gecko) CriOS/%d.0 Mobile/15E148",
    "Mozilla/5.0 (X11; Linux x86_64; rv:128.0) Gecko/20100101 Firefox/%d.0")
CART_SIZES = (0, 0, 0, 0, 1, 1, 2, 4)
NOW_S = 1790000000
LAYOUT = ('{"cookie":{"originalMaxAge":1800000,"expires":"%sZ","secure":true,"httpOnly":true,"path":"/","sameSite":"lax"},'
          '"csrfSecret":"%s","user":{"id":%d,"name":"%s %s","email":"%s@%s","roles":["customer"],"verified":%s},'
          '"locale":"%s","ip":"%d.%d.%d.%d","userAgent":"%s","loginAt":%d,"lastPage":"%s","cart":[%s]}')


def session(rng: random.Random) -> bytes:
    """About 550 bytes."""
    def below(limit: int) -> int:
        return int(rng.random() * limit)

    def pick(choices: tuple | list) -> str:
        return choices[below(len(choices))]

    first, last = pick(FIRST_NAMES), pick(SYLLABLES) + pick(SYLLABLES) + pick(SYLLABLES)
    expires = datetime.datetime.fromtimestamp(NOW_S + rng.random() * 1800, datetime.timezone.utc).isoformat(timespec="milliseconds")
    cart = ",".join('{"sku":"SKU-%06d","quantity":%d,"price":%d.99}' % (below(200000), 1 + below(3), below(200))
                    for _ in range(CART_SIZES[below(len(CART_SIZES))]))
    return (LAYOUT % (expires[:23], base64.urlsafe_b64encode(rng.randbytes(18)).decode(), below(50_000_000), first, last.title(),
                      first.lower() + "." + last, pick(MAIL_HOSTS), pick(("true", "true", "false")), pick(LOCALES), *rng.randbytes(4),
                      pick(BROWSERS) % (120 + below(20)), NOW_S * 1000 - below(86_400_000),
                      pick(PAGES).replace("%d", str(below(200000))), cart)).encode()
