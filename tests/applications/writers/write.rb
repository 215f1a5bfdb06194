# Writes jobs with Sidekiq: write.rb COUNT. One in five is scheduled for later. See tests/bench/library_memory.
require "sidekiq"

Redis.silence_deprecations = true

class SendReceipt
  include Sidekiq::Worker
end

Integer(ARGV[0]).times do |number|
  SendReceipt.perform_in(number % 5 == 0 ? 3600 : 0, number, "user#{number}@example.com", { "order" => SecureRandom.uuid })
end
